import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.List;
import org.apache.kafka.common.config.ConfigDef;

/** Prints the owner, the name and the type of each config that the Kafka on the class path defines, including internal ones. */
public class BrokerConfigs {
    /** The classes whose definitions KafkaConfig.configType consults. Kafka has moved them from Scala to Java over time. */
    static final List<String> OF_BROKERS = List.of(
        "kafka.server.KafkaConfig$",
        "kafka.server.DynamicConfig$Broker$",
        "org.apache.kafka.server.config.AbstractKafkaConfig",
        "org.apache.kafka.server.config.DynamicConfig$Broker");

    /** The classes that define the configs of topics, groups and client metrics. */
    static final List<String> OF_OTHERS = List.of(
        "kafka.log.LogConfig$",
        "org.apache.kafka.storage.internals.log.LogConfig",
        "org.apache.kafka.coordinator.group.GroupConfig",
        "org.apache.kafka.server.metrics.ClientMetricsConfigs");

    public static void main(String[] arguments) throws ReflectiveOperationException {
        printClasses("broker", OF_BROKERS);
        printClasses("other", OF_OTHERS);
    }

    static void printClasses(String owner, List<String> classes) throws ReflectiveOperationException {
        for (String name : classes) {
            try {
                printDefinitions(owner, Class.forName(name));
            } catch (ClassNotFoundException notInThisRelease) {
                continue;
            }
        }
    }

    /** Prints the static fields of type ConfigDef. Scala 2.13 also compiles the values of an object to static fields. */
    static void printDefinitions(String owner, Class<?> type) throws ReflectiveOperationException {
        for (Field field : type.getDeclaredFields()) {
            if (!ConfigDef.class.isAssignableFrom(field.getType()) || !Modifier.isStatic(field.getModifiers())) {
                continue;
            }
            field.setAccessible(true);
            for (ConfigDef.ConfigKey key : ((ConfigDef) field.get(null)).configKeys().values()) {
                System.out.println(owner + " " + key.name + " " + key.type);
            }
        }
    }
}
