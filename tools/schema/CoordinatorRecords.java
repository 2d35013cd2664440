import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.ConsumerProtocolAssignment;
import org.apache.kafka.common.message.ConsumerProtocolSubscription;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.record.internal.SimpleRecord;

/**
 * Prints a JSON line for records of every type and version in the internal topics: the bytes that Kafka's classes write for random
 * values, and what kafka-dump-log prints for them.
 *
 * <p>Run it with kafka-tools and its dependencies on the class path. docs/development/kafka-releases.md has the commands.
 */
public final class CoordinatorRecords {
    private static final int RECORDS_PER_VERSION = 4;
    private static final Random RANDOM = new Random(1);

    public static void main(String[] arguments) throws Exception {
        printTopic("__consumer_offsets", "group", "OffsetsMessageParser");
        printTopic("__transaction_state", "transaction", "TransactionLogMessageParser");
        printTopic("__share_group_state", "share", "ShareGroupStateMessageParser");
    }

    private static void printTopic(String topic, String coordinator, String parserName) throws Exception {
        Constructor<?> constructor = Class.forName("org.apache.kafka.tools.DumpLogSegments$" + parserName).getDeclaredConstructor();
        constructor.setAccessible(true);
        Object parser = constructor.newInstance();
        Class<?> types = Class.forName("org.apache.kafka.coordinator." + coordinator + ".generated.CoordinatorRecordType");
        for (Object type : types.getEnumConstants()) {
            short last = (short) call(type, "highestSupportedVersion");
            for (short version = (short) call(type, "lowestSupportedVersion"); version <= last; version++) {
                for (int index = 0; index < RECORDS_PER_VERSION; index++) {
                    printRecord(topic, parser, type, version);
                }
            }
        }
    }

    private static void printRecord(String topic, Object parser, Object type, short version) throws Exception {
        Message keyMessage = fill((Message) call(type, "newRecordKey"), (short) 0);
        byte[] key = MessageUtil.toVersionPrefixedBytes((short) 0, keyMessage);
        key[1] = (byte) (short) call(type, "id");
        byte[] value = MessageUtil.toVersionPrefixedBytes(version, fill((Message) call(type, "newRecordValue"), version));

        Record record = MemoryRecords.withRecords(Compression.NONE, new SimpleRecord(key, value)).records().iterator().next();
        Method parse = parser.getClass().getMethod("parse", Record.class);
        parse.setAccessible(true);
        Object dump = parse.invoke(parser, record);
        System.out.printf("{\"topic\":\"%s\",\"key\":%s,\"value\":%s,\"key_hex\":\"%s\",\"value_hex\":\"%s\"}%n", topic,
            ((Optional<?>) call(dump, "key")).orElseThrow(), ((Optional<?>) call(dump, "value")).orElseThrow(),
            HexFormat.of().formatHex(key), HexFormat.of().formatHex(value));
    }

    private static Object call(Object target, String name) throws Exception {
        Method method = target.getClass().getMethod(name);
        method.setAccessible(true);
        return method.invoke(target);
    }

    /** Gives most fields a random value or null, as far as the version allows it. The others keep their default. */
    private static Message fill(Message message, short version) throws Exception {
        for (Field field : message.getClass().getDeclaredFields()) {
            boolean isBookkeeping = field.getName().matches("_.*|next|prev");
            if (Modifier.isStatic(field.getModifiers()) || isBookkeeping || RANDOM.nextInt(6) == 0) {
                continue;
            }
            field.setAccessible(true);
            Object before = field.get(message);
            boolean isNull = !field.getType().isPrimitive() && field.getType() != Uuid.class && RANDOM.nextInt(5) == 0;
            field.set(message, isNull ? null : randomValue(field.getName(), field.getGenericType(), version));
            try {
                MessageUtil.toVersionPrefixedBytes(version, message);
            } catch (RuntimeException notInThisVersion) {
                field.set(message, before);
            }
        }
        return message;
    }

    private static Object randomValue(String name, Type type, short version) throws Exception {
        if (type instanceof ParameterizedType list) {
            List<Object> elements = new ArrayList<>();
            for (int count = 1 + RANDOM.nextInt(2); count > 0; count--) {
                elements.add(randomValue(name, list.getActualTypeArguments()[0], version));
            }
            return elements;
        }
        Class<?> kind = (Class<?>) type;
        if (Collection.class.isAssignableFrom(kind)) {
            // A collection with keys, such as the partitions in an assignment.
            Object collection = kind.getConstructor().newInstance();
            Type element = ((ParameterizedType) kind.getGenericSuperclass()).getActualTypeArguments()[0];
            Collection.class.getMethod("add", Object.class).invoke(collection, randomValue(name, element, version));
            return collection;
        }
        return switch (kind.getSimpleName()) {
            case "byte" -> (byte) RANDOM.nextInt(5);
            case "short", "Short" -> (short) (RANDOM.nextInt(100) - 2);
            case "int", "Integer" -> RANDOM.nextInt(1000) - 2;
            case "long" -> RANDOM.nextLong();
            case "Uuid" -> new Uuid(RANDOM.nextLong(), RANDOM.nextLong());
            case "String" -> name.equals("protocolType") ? "consumer" : "s" + RANDOM.nextInt(100);
            case "byte[]", "ByteBuffer" -> randomBytes(name, kind);
            default -> fill((Message) kind.getConstructor().newInstance(), version);
        };
    }

    /** Returns a subscription or assignment where consumers have one, sometimes with a byte too many or too few. */
    private static Object randomBytes(String name, Class<?> kind) throws Exception {
        if (name.equals("userData")) {
            byte[] bytes = new byte[RANDOM.nextInt(5)];
            RANDOM.nextBytes(bytes);
            return kind == byte[].class ? bytes : ByteBuffer.wrap(bytes);
        }
        short version = (short) RANDOM.nextInt(4);
        Message message = name.equals("assignment") ? new ConsumerProtocolAssignment() : new ConsumerProtocolSubscription();
        byte[] bytes = MessageUtil.toVersionPrefixedBytes(version, fill(message, version));
        int change = RANDOM.nextInt(4) == 0 ? RANDOM.nextInt(3) - 1 : 0;
        return Arrays.copyOf(bytes, bytes.length + change);
    }
}
