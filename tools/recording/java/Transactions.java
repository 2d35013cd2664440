import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Produces in three transactions, of which the second is aborted. Arguments: {@code SERVER TOPIC}. */
public final class Transactions {
    public static void main(String[] words) throws Exception {
        String server = words[0], topic = words[1];
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "producer-transactions");
        config.put("transactional.id", "till-1");
        config.put("linger.ms", "1000");
        config.put("compression.type", "lz4");
        try (KafkaProducer<byte[], byte[]> producer =
                new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            for (int number = 0; number < 3; number++) {
                producer.beginTransaction();
                for (ProducerRecord<byte[], byte[]> record : Client.records(topic, number)) {
                    producer.send(record);
                }
                producer.flush();
                if (number == 1) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
    }
}
