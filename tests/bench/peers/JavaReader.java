import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.InterruptException;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/** The consumer of Kafka 4.4, with the deserializer that copies nothing. */
public class JavaReader extends Reader {
    public static void main(String[] arguments) throws Exception {
        new JavaReader().serve();
    }

    @Override
    void read(String topic, Properties settings) {
        if (settings.remove("ssl.ca.location") instanceof String authority) {
            settings.put("ssl.truststore.type", "PEM");
            settings.put("ssl.truststore.location", authority);
        }
        var consumer = new KafkaConsumer<>(settings, new ByteBufferDeserializer(), new ByteBufferDeserializer());
        try {
            consumer.subscribe(List.of(topic));
            while (true) {
                touch(consumer.poll(Duration.ofSeconds(1)));
            }
        } catch (InterruptException stop) {
            Thread.interrupted();
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }

    private void touch(ConsumerRecords<ByteBuffer, ByteBuffer> records) {
        for (var record : records) {
            ByteBuffer value = record.value();
            sum += value.get(value.position()) + value.get(value.limit() - 1);
        }
        messages.addAndGet(records.count());
    }
}
