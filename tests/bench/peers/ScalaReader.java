import java.util.Map;
import java.util.Properties;
import kafka.consumer.Consumer;
import kafka.consumer.ConsumerConfig;
import org.apache.log4j.Level;
import org.apache.log4j.Logger;

/** The high-level consumer of Kafka 0.8.2.2. */
public class ScalaReader extends Reader {
    public static void main(String[] arguments) throws Exception {
        // The default level is DEBUG, which would slow the consumer down.
        Logger.getRootLogger().setLevel(Level.OFF);
        new ScalaReader().serve();
    }

    @Override
    void read(String topic, Properties settings) {
        var connector = Consumer.createJavaConsumerConnector(new ConsumerConfig(settings));
        try {
            var stream = connector.createMessageStreams(Map.of(topic, 1)).get(topic).get(0).iterator();
            while (stream.hasNext()) {
                touch(stream.next().message());
            }
        } catch (Exception error) {
            // Scala does not declare this exception, so Java cannot catch it by name.
            if (!(error instanceof InterruptedException)) {
                throw error;
            }
            connector.shutdown();
        }
    }

    private void touch(byte[] value) {
        sum += value[0] + value[value.length - 1];
        messages.setRelease(messages.getPlain() + 1);
    }
}
