import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A healthy workload with a known number of records, for docker_host.py.
 *
 * <p>Arguments: {@code KIND SERVER TOPIC START}, where START is the time of the first record in milliseconds since 1970.
 *
 * <ul>
 *   <li>{@code steady}: a producer sends 20 records, one in each request, and a group consumer reads them
 *   <li>{@code burst}: a producer sends 10 records, then 5 pipelined requests and one of 50 kB; a group consumer reads the first 15
 *   <li>{@code twin}: a producer sends 20 records, in requests that have the same bytes in each process
 * </ul>
 */
public final class Orders {
    private static final long PAUSE_MS = 250;

    public static void main(String[] words) throws Exception {
        String server = words[1];
        String topic = words[2];
        long start = Long.parseLong(words[3]);
        switch (words[0]) {
            case "steady" -> steady(server, topic, start);
            case "burst" -> burst(server, topic, start);
            case "twin" -> twin(server, topic, start);
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    private static void steady(String server, String topic, long start) throws Exception {
        Thread consumer = consume(server, topic, 20);
        try (KafkaProducer<byte[], byte[]> producer = producer(server, true)) {
            produce(producer, topic, start, 20);
        }
        consumer.join();
    }

    private static void burst(String server, String topic, long start) throws Exception {
        Thread consumer = consume(server, topic, 15);
        try (KafkaProducer<byte[], byte[]> producer = producer(server, true)) {
            produce(producer, topic, start, 10);
            for (int order = 10; order < 15; order++) {
                producer.send(record(topic, start, order, 100));
            }
            producer.flush();
            // The large record is not consumed, which keeps the capture small.
            consumer.join();
            producer.send(record(topic, start, 15, 50_000)).get();
        }
    }

    private static void twin(String server, String topic, long start) throws Exception {
        // A producer id would tell the twins apart.
        try (KafkaProducer<byte[], byte[]> producer = producer(server, false)) {
            sleepUntil(start);
            produce(producer, topic, start, 20);
        }
    }

    private static KafkaProducer<byte[], byte[]> producer(String server, boolean idempotent) {
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "shop");
        config.put("enable.idempotence", idempotent);
        config.put("enable.metrics.push", false);
        config.put("linger.ms", 0);
        config.put("batch.size", 0); // one record in each batch
        return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private static void produce(KafkaProducer<byte[], byte[]> producer, String topic, long start, int records) throws Exception {
        producer.partitionsFor(topic);
        for (int order = 0; order < records; order++) {
            sleepUntil(start + (order + 1) * PAUSE_MS);
            producer.send(record(topic, start, order, 20)).get();
        }
    }

    private static ProducerRecord<byte[], byte[]> record(String topic, long start, int order, int bytes) {
        byte[] value = new byte[bytes];
        Arrays.fill(value, (byte) ('a' + order));
        return new ProducerRecord<>(topic, 0, start + (order + 1) * PAUSE_MS, Client.bytes("order-" + order), value);
    }

    private static Thread consume(String server, String topic, int wanted) {
        Properties config = new Properties();
        config.put("bootstrap.servers", server);
        config.put("client.id", "billing");
        config.put("group.id", "readers-of-" + topic);
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", false);
        config.put("enable.metrics.push", false);
        Thread thread = new Thread(() -> {
            ByteArrayDeserializer plain = new ByteArrayDeserializer();
            try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(config, plain, plain)) {
                consumer.subscribe(List.of(topic));
                int seen = 0;
                while (seen < wanted) {
                    seen += consumer.poll(Duration.ofMillis(200)).count();
                }
                consumer.commitSync();
            }
        });
        thread.setUncaughtExceptionHandler((failed, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        thread.start();
        return thread;
    }

    private static void sleepUntil(long time) throws InterruptedException {
        Thread.sleep(Math.max(0, time - System.currentTimeMillis()));
    }
}
