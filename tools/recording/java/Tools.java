import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;

/**
 * Runs Kafka's command line tools one after the other in one process, since each of them takes seconds to start.
 *
 * <p>Standard input has a command a line: a class and its arguments, with tabs between them. The answer on standard
 * output is the exit code, a line for each command; what the tools say goes to standard error.
 */
public final class Tools {
    private static final String[] PACKAGES = {
        "org.apache.kafka.tools.", "org.apache.kafka.tools.reassign.", "kafka.admin.", "kafka.tools.",
        "org.apache.kafka.common.utils.", "org.apache.kafka.common.utils.internals.", ""
    };

    /** What the tool ends with: nothing as long as it has not asked. */
    private static Integer exitCode;

    /** Stands for the end of the process that a tool asked for. */
    private static final class Ended extends Error {
        private static final long serialVersionUID = 1;

        private Ended(String message) {
            super(message, null, false, false);
        }
    }

    public static void main(String[] none) throws Exception {
        PrintStream answers = System.out;
        System.setOut(System.err);
        keepRunning();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            String[] words = line.split("\t");
            String[] arguments = new String[words.length - 1];
            System.arraycopy(words, 1, arguments, 0, arguments.length);
            answers.println(run(found(words[0]), arguments));
            answers.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    /** Tools end the process by way of a class of Kafka's, which can be told to do something else. */
    private static void keepRunning() throws ReflectiveOperationException {
        Class<?> exit = found("Exit");
        Class<?> procedure = Class.forName(exit.getName() + "$Procedure");
        Object end = Proxy.newProxyInstance(Tools.class.getClassLoader(), new Class<?>[] {procedure},
            (self, method, arguments) -> end((int) arguments[0], (String) arguments[1]));
        exit.getMethod("setExitProcedure", procedure).invoke(null, end);
        exit.getMethod("setHaltProcedure", procedure).invoke(null, end);
    }

    /** A tool may catch the error and ask again: what it asked first counts. */
    private static Object end(int code, String message) {
        if (exitCode == null) {
            exitCode = code;
        }
        throw new Ended(message);
    }

    /** Releases differ in the package of a tool. */
    private static Class<?> found(String name) throws ClassNotFoundException {
        for (String place : PACKAGES) {
            try {
                return Class.forName(place + name);
            } catch (ClassNotFoundException next) {
                continue;
            }
        }
        throw new ClassNotFoundException(name);
    }

    private static int run(Class<?> tool, String[] arguments) {
        exitCode = null;
        try {
            tool.getMethod("main", String[].class).invoke(null, (Object) arguments);
        } catch (InvocationTargetException thrown) {
            if (!(thrown.getCause() instanceof Ended)) {
                thrown.getCause().printStackTrace();
                return 1;
            }
        } catch (ReflectiveOperationException wrong) {
            wrong.printStackTrace();
            return 1;
        }
        return exitCode == null ? 0 : exitCode;
    }
}
