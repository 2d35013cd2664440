import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.List;
import org.apache.kafka.common.config.ConfigDef;

/** Prints the name and the type of each broker config that the Kafka on the class path defines, including internal ones. */
public class BrokerConfigs {
    /** The classes whose definitions KafkaConfig.configType consults. Kafka has moved them from Scala to Java over time. */
    static final List<String> CLASSES = List.of(
        "kafka.server.KafkaConfig$",
        "kafka.server.DynamicConfig$Broker$",
        "org.apache.kafka.server.config.AbstractKafkaConfig",
        "org.apache.kafka.server.config.DynamicConfig$Broker");

    public static void main(String[] arguments) throws ReflectiveOperationException {
        for (String name : CLASSES) {
            try {
                printDefinitions(Class.forName(name));
            } catch (ClassNotFoundException notInThisRelease) {
                continue;
            }
        }
    }

    /** Prints the static fields of type ConfigDef. Scala 2.13 also compiles the values of an object to static fields. */
    static void printDefinitions(Class<?> owner) throws ReflectiveOperationException {
        for (Field field : owner.getDeclaredFields()) {
            if (field.getType() != ConfigDef.class || !Modifier.isStatic(field.getModifiers())) {
                continue;
            }
            field.setAccessible(true);
            for (ConfigDef.ConfigKey key : ((ConfigDef) field.get(null)).configKeys().values()) {
                System.out.println(key.name + " " + key.type);
            }
        }
    }
}
