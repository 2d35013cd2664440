import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Produces or consumes a few records; with the clients of Kafka 0.10 too.
 *
 * <p>Arguments: {@code produce SERVER TOPIC CODEC BATCHES [BYTES]} or {@code consume SERVER TOPIC RECORDS [BYTES]}
 * or {@code work SERVER TOPIC}.
 * Each batch has five records, which between them show what a record can be. With BYTES, a producer makes values of that
 * length, and a consumer asks for no more at a time.
 */
public final class Client {
    public static void main(String[] words) throws Exception {
        switch (words[0]) {
            case "produce":
                int longer = words.length > 5 ? Integer.parseInt(words[5]) : 0;
                produce(words[1], words[2], words[3], Integer.parseInt(words[4]), longer);
                break;
            case "work":
                work(words[1], words[2]);
                break;
            case "consume":
                consume(words[1], words[2], Integer.parseInt(words[3]), words.length > 4 ? words[4] : "1048576");
                break;
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    private static void produce(String server, String topic, String codec, int batches, int longer) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "producer-" + codec);
        config.put("compression.type", codec);
        config.put("linger.ms", "1000"); // one batch a flush
        config.put("acks", "all");
        config.put("request.timeout.ms", "5000");
        config.put("delivery.timeout.ms", "8000"); // do not wait for a failing broker
        byte[] filling = new byte[longer];
        try (KafkaProducer<byte[], byte[]> producer =
                new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (int batch = 0; batch < batches; batch++) {
                producer.partitionsFor(topic);
                for (ProducerRecord<byte[], byte[]> record : records(topic, batch)) {
                    if (longer > 0) {
                        record = new ProducerRecord<>(topic, record.key(), filling);
                    }
                    producer.send(record);
                }
                producer.flush();
            }
        }
    }

    /** Sends a record to each partition twice a second, until one of them fails. */
    private static void work(String server, String topic) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "shop");
        config.put("request.timeout.ms", "12000");
        config.put("delivery.timeout.ms", "30000");
        ByteArraySerializer plain = new ByteArraySerializer();
        AtomicReference<Exception> failure = new AtomicReference<>();
        try (KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(config, plain, plain)) {
            int partitions = producer.partitionsFor(topic).size();
            for (int order = 0; failure.get() == null; order++) {
                byte[] value = bytes("{\"order\":" + order + "}");
                producer.send(new ProducerRecord<>(topic, order % partitions, null, value), (sent, error) -> {
                    if (error != null) {
                        failure.compareAndSet(null, error);
                    }
                });
                Thread.sleep(500 / partitions);
            }
            throw failure.get();
        }
    }

    /** Five records: JSON with a key, text, a tombstone, neither key nor value, bytes that are not text. */
    static ProducerRecord<byte[], byte[]>[] records(String topic, int batch) throws Exception {
        String order = "{\"order\":" + (1000 + batch) + ",\"item\":\"caf\u00e9 au lait\",\"price\":3.2,\"paid\":false}";
        byte[] noise = new byte[48];
        for (int i = 0; i < noise.length; i++) {
            noise[i] = (byte) (i * 37 + batch);
        }
        @SuppressWarnings({"unchecked", "rawtypes"})
        ProducerRecord<byte[], byte[]>[] records = new ProducerRecord[] {
            new ProducerRecord<>(topic, bytes("order-" + batch), bytes(order)),
            new ProducerRecord<>(topic, bytes("note-" + batch), bytes("To be, or not to be, to be, or not to be: line " + batch)),
            new ProducerRecord<byte[], byte[]>(topic, bytes("order-" + batch), null),
            new ProducerRecord<byte[], byte[]>(topic, null, null),
            new ProducerRecord<>(topic, new byte[] {0, 1, 2, (byte) batch}, noise),
        };
        header(records[0], "content-type", bytes("application/json"));
        header(records[0], "trace", bytes("trace-" + batch));
        header(records[1], "empty", new byte[0]);
        header(records[1], "null", null);
        header(records[2], "content-type", bytes("none"));
        return records;
    }

    /** Clients before 0.11 have no headers, and their class has no such method. */
    private static void header(ProducerRecord<?, ?> record, String key, byte[] value) throws Exception {
        Object headers;
        try {
            headers = ProducerRecord.class.getMethod("headers").invoke(record);
        } catch (NoSuchMethodException old) {
            return;
        }
        Class<?> type = Class.forName("org.apache.kafka.common.header.Headers");
        type.getMethod("add", String.class, byte[].class).invoke(headers, key, value);
    }

    @SuppressWarnings("deprecation") // what takes its place is not in old clients
    private static void consume(String server, String topic, int wanted, String most) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "consumer-" + topic);
        config.put("group.id", "readers-of-" + topic + "-" + most);
        config.put("max.partition.fetch.bytes", most);
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", "false");
        ByteArrayDeserializer plain = new ByteArrayDeserializer();
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(config, plain, plain)) {
            consumer.subscribe(Collections.singletonList(topic));
            long end = System.currentTimeMillis() + 30_000;
            int seen = 0;
            while (seen < wanted && System.currentTimeMillis() < end) {
                for (ConsumerRecord<byte[], byte[]> record : poll(consumer)) {
                    System.out.println(topic + " " + record.offset() + " " + text(record.key()) + " " + text(record.value()));
                    seen++;
                }
            }
            if (seen < wanted) {
                throw new IllegalStateException(seen + " of " + wanted + " records of " + topic + " came");
            }
            consumer.commitSync();
        }
    }

    @SuppressWarnings("unchecked")
    private static ConsumerRecords<byte[], byte[]> poll(KafkaConsumer<byte[], byte[]> consumer) throws Exception {
        try {
            Class<?> duration = Class.forName("java.time.Duration");
            Object second = duration.getMethod("ofSeconds", long.class).invoke(null, 1L);
            return (ConsumerRecords<byte[], byte[]>) KafkaConsumer.class.getMethod("poll", duration).invoke(consumer, second);
        } catch (NoSuchMethodException old) {
            return (ConsumerRecords<byte[], byte[]>) KafkaConsumer.class.getMethod("poll", long.class).invoke(consumer, 1000L);
        }
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }
}
