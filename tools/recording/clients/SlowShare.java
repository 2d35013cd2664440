import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * A member of a share group that works 6 s on its records twice, and then 1 s. Arguments: {@code SERVER TOPIC}.
 *
 * <p>It is not in java/, because that is also compiled for releases without share groups.
 */
public final class SlowShare {
    public static void main(String[] words) throws Exception {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", words[0], "client.id", "worker-1", "group.id", "packers",
            "share.acknowledgement.mode", "explicit");
        ByteArrayDeserializer plain = new ByteArrayDeserializer();
        try (KafkaShareConsumer<byte[], byte[]> consumer = new KafkaShareConsumer<>(config, plain, plain)) {
            consumer.subscribe(List.of(words[1]));
            for (int seconds : new int[] {6, 6, 1}) {
                ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofSeconds(30));
                Thread.sleep(seconds * 1000L);
                records.forEach(consumer::acknowledge);
                System.out.println(records.count() + " records: " + consumer.commitSync().values());
            }
        }
    }
}
