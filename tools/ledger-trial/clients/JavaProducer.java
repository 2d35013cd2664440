import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer that uses Kafka's own client. ../README.md describes its arguments, input and output. */
public final class JavaProducer {
    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        JsonNode settings = new ObjectMapper().readTree(arguments[2]);
        Map<String, Object> config = Map.of(
            "bootstrap.servers", arguments[0],
            "acks", settings.get("acks").asText(),
            "enable.idempotence", settings.get("idempotence").asText(),
            "retries", settings.get("retries").asText(),
            "request.timeout.ms", settings.get("request_timeout_ms").asText(),
            "delivery.timeout.ms", settings.get("delivery_timeout_ms").asText(),
            "linger.ms", settings.get("linger_ms").asText(),
            "compression.type", settings.get("compression").asText());
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.partitionsFor(topic);
            IO.println("ready");
            for (String line; (line = IO.readln()) != null; ) {
                String[] fields = line.split("\t");
                String key = fields[0].isEmpty() ? null : fields[0];
                producer.send(new ProducerRecord<>(topic, key, fields[1]), (_, error) -> {
                    if (error != null) {
                        System.err.println("failed " + fields[1] + ": " + error);
                    }
                });
            }
            producer.flush();
        }
    }
}
