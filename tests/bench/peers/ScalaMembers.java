import java.util.Map;
import java.util.Properties;
import kafka.consumer.Consumer;
import kafka.consumer.ConsumerConfig;

/** Idle members of Kafka 0.8.2.2, each with its own session. Arguments: ZooKeeper, group, topic, and their ids. */
public class ScalaMembers {
    public static void main(String[] arguments) throws Exception {
        for (int index = 3; index < arguments.length; index++) {
            var settings = new Properties();
            settings.put("zookeeper.connect", arguments[0]);
            settings.put("group.id", arguments[1]);
            settings.put("consumer.id", arguments[index]);
            settings.put("auto.offset.reset", "smallest");
            settings.put("fetch.wait.max.ms", "2000");
            settings.put("rebalance.max.retries", "100");
            var connector = Consumer.createJavaConsumerConnector(new ConsumerConfig(settings));
            new Thread(() -> connector.createMessageStreams(Map.of(arguments[2], 1))).start();
        }
        Thread.sleep(Long.MAX_VALUE);
    }
}
