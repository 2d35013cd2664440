import module java.base;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Manages the topics of the trial, and reads records with Kafka's own classes. It runs in ../recording/java/Tools.java.
 *
 * <p>The arguments are the bootstrap servers, a file for the result, a verb, and the verb's arguments.
 */
public final class Operator {
    private static final Duration PATIENCE = Duration.ofSeconds(70);

    /** Stays open from one command to the next. */
    private static Admin admin;

    public static void main(String[] words) throws Exception {
        String servers = words[0];
        List<String> arguments = List.of(words).subList(3, words.length);
        if (admin == null) {
            admin = Admin.create(Map.of("bootstrap.servers", servers));
        }
        try (var out = new PrintWriter(words[1])) {
            switch (words[2]) {
                case "create" -> create(arguments.get(0), arguments.get(1), arguments.subList(2, arguments.size()), out);
                case "delete" -> admin.deleteTopics(arguments).all().get();
                case "await-isr" -> awaitFullIsr(arguments);
                case "move-leaders" -> moveLeaders(arguments);
                case "consume" -> consume(servers, arguments.getFirst(), out);
                case "decode" -> decode(Path.of(arguments.getFirst()), out);
                default -> throw new IllegalArgumentException(words[2]);
            }
        }
    }

    /** Creates a topic, and prints its id. The replicas of each partition are written as "1,3,2". */
    private static void create(String topic, String minIsr, List<String> partitions, PrintWriter out) throws Exception {
        var assignment = new HashMap<Integer, List<Integer>>();
        for (String replicas : partitions) {
            assignment.put(assignment.size(), Stream.of(replicas.split(",")).map(Integer::valueOf).toList());
        }
        var request = new NewTopic(topic, assignment).configs(Map.of("min.insync.replicas", minIsr));
        out.println(admin.createTopics(List.of(request)).topicId(topic).get());
    }

    private static Map<TopicPartition, TopicPartitionInfo> describe(List<String> topics) throws Exception {
        var partitions = new HashMap<TopicPartition, TopicPartitionInfo>();
        for (var topic : admin.describeTopics(topics).allTopicNames().get().values()) {
            for (var partition : topic.partitions()) {
                partitions.put(new TopicPartition(topic.name(), partition.partition()), partition);
            }
        }
        return partitions;
    }

    /** Waits until no partition is under-replicated. It asks several times, since a broker's metadata may be stale. */
    private static void awaitFullIsr(List<String> topics) throws Exception {
        Instant deadline = Instant.now().plus(PATIENCE);
        for (int confirmations = 0; confirmations < 4; ) {
            if (Instant.now().isAfter(deadline)) {
                throw new TimeoutException("still under-replicated: " + describe(topics));
            }
            Thread.sleep(400);
            confirmations = hasFullIsr(topics) ? confirmations + 1 : 0;
        }
    }

    private static boolean hasFullIsr(List<String> topics) throws Exception {
        try {
            return describe(topics).values().stream().allMatch(one -> one.isr().size() == one.replicas().size());
        } catch (ExecutionException _) {
            // This broker does not know the topic yet.
            return false;
        }
    }

    /** Makes the second replica of each partition its preferred leader, and elects it. */
    private static void moveLeaders(List<String> topics) throws Exception {
        var reassignments = new HashMap<TopicPartition, Optional<NewPartitionReassignment>>();
        for (var partition : describe(topics).entrySet()) {
            var replicas = new ArrayList<>(partition.getValue().replicas().stream().map(Node::id).toList());
            Collections.rotate(replicas, -1);
            reassignments.put(partition.getKey(), Optional.of(new NewPartitionReassignment(replicas)));
        }
        admin.alterPartitionReassignments(reassignments).all().get();
        admin.electLeaders(ElectionType.PREFERRED, reassignments.keySet()).partitions().get();
    }

    /** Prints the partition, offset and value of each record in a topic. */
    private static void consume(String servers, String topic, PrintWriter out) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "fetch.max.wait.ms", 50);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            Set<TopicPartition> partitions = describe(List.of(topic)).keySet();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    out.println(record.partition() + "\t" + record.offset() + "\t" + record.value());
                }
            }
        }
    }

    /** Prints the value of each record in a file of Produce requests, each of which begins with its size. */
    private static void decode(Path file, PrintWriter out) throws IOException {
        ByteBuffer requests = ByteBuffer.wrap(Files.readAllBytes(file));
        while (requests.hasRemaining()) {
            byte[] bytes = new byte[requests.getInt()];
            requests.get(bytes);
            ByteBuffer pdu = ByteBuffer.wrap(bytes);
            short version = RequestHeader.parse(pdu).apiVersion();
            for (var topic : ProduceRequest.parse(new ByteBufferAccessor(pdu), version).data().topicData()) {
                for (var partition : topic.partitionData()) {
                    for (var record : ((MemoryRecords) partition.records()).records()) {
                        out.println(StandardCharsets.UTF_8.decode(record.value()));
                    }
                }
            }
        }
    }
}
