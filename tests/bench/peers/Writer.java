import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Properties;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Writes a topic with Kafka's producer, so that batches and compression are those of a real topic.
 *
 * <p>Arguments: TOPIC VALUE MESSAGES SECONDS RATE KEY=VALUE...
 * VALUE is a size in bytes, or "json". RATE is in messages per second, or 0 for full speed.
 * Ends after MESSAGES or SECONDS, and prints the number of messages.
 */
public class Writer {
    static final String[] ACTIONS = "viewed added removed paid shipped returned rated searched shared cancelled".split(" ");
    static final String[] ITEMS = "kettle lamp chair boots novel cable paint tent drill scarf".split(" ");
    static final String[] REGIONS = "north south east west".split(" ");
    static final String[] DEVICES = "mobile desktop tablet kiosk".split(" ");
    static final Random RANDOM = new Random(1);
    static final Callback EXIT_ON_ERROR = (metadata, error) -> {
        if (error != null) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    };

    public static void main(String[] arguments) {
        String topic = arguments[0], value = arguments[1];
        long messages = Long.parseLong(arguments[2]), seconds = Long.parseLong(arguments[3]), rate = Long.parseLong(arguments[4]);
        var settings = new Properties();
        for (int i = 5; i < arguments.length; i++) {
            String[] pair = arguments[i].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        boolean isJson = value.equals("json");
        // More values than a batch holds, so that a codec never sees one twice.
        var values = new byte[10_000][];
        for (int i = 0; i < values.length; i++) {
            values[i] = isJson ? event(i) : letters(Integer.parseInt(value));
        }
        int sent = 0;
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            // The default partitioner would stay with one partition for a whole batch.
            boolean takesTurns = rate > 0 || "0".equals(settings.get("batch.size"));
            for (long start = System.nanoTime(); sent < messages && System.nanoTime() - start < seconds * 1e9; sent++) {
                if (rate > 0) {
                    LockSupport.parkNanos(start + sent * 1_000_000_000L / rate - System.nanoTime());
                }
                Integer partition = takesTurns ? sent % partitions : null;
                byte[] key = isJson ? bytes("user-" + RANDOM.nextInt(1_000_000)) : null;
                List<Header> headers = isJson ? List.of(new RecordHeader("trace-id", bytes(Long.toHexString(RANDOM.nextLong())))) : null;
                producer.send(new ProducerRecord<>(topic, partition, key, values[sent % values.length], headers), EXIT_ON_ERROR);
            }
        }
        System.out.println(sent);
    }

    static byte[] letters(int size) {
        var letters = new byte[size];
        for (int i = 0; i < size; i++) {
            letters[i] = (byte) ('a' + RANDOM.nextInt(26));
        }
        return letters;
    }

    /** An event of a shop, of about 300 bytes. */
    static byte[] event(int number) {
        String format = "{'event_id':'%s','time':%s,'type':'%s','user':{'id':%s,'region':'%s','device':'%s'},"
                + "'item':{'sku':'SKU-%s','name':'%s','price':%s,'currency':'EUR','quantity':%s},"
                + "'page':'/shop/%s/%s','first_visit':%s}";
        return bytes(format.replace('\'', '"').formatted(
                new UUID(RANDOM.nextLong(), RANDOM.nextLong()), 1_790_000_000_000L + number * 7 + RANDOM.nextInt(7), any(ACTIONS),
                RANDOM.nextInt(1_000_000), any(REGIONS), any(DEVICES),
                RANDOM.nextInt(100_000), any(ITEMS), RANDOM.nextInt(50_000) / 100.0, 1 + RANDOM.nextInt(5),
                any(ITEMS), RANDOM.nextInt(5_000), RANDOM.nextBoolean()));
    }

    static String any(String[] words) {
        return words[RANDOM.nextInt(words.length)];
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
