import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassHierarchyResolver;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.invoke.MethodHandles;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import net.sourceforge.argparse4j.internal.UnrecognizedArgumentException;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.ToolsUtils;

/**
 * Runs Apache Kafka's tools one after another in one JVM, and a broker beside them, for capture.py. A line of standard
 * input is a run: {"class": …, "arguments": […], "given": standard input}. Its answer is a line {"out": …, "err": …,
 * "code": …}. The class kafka.Kafka is answered at once and goes on.
 */
public final class Tools {
    /** Ends a tool that exits. What it prints after that does not count. */
    private static final class Ended extends RuntimeException {
        Ended() {
            super("ended");
        }
    }

    /** Keeps what tools print, and nothing of the broker's threads. */
    private static final class Printed extends ByteArrayOutputStream {
        @Override
        public synchronized void write(int next) {
            if (!isBroker()) {
                super.write(next);
            }
        }

        @Override
        public synchronized void write(byte[] bytes, int from, int count) {
            if (!isBroker()) {
                super.write(bytes, from, count);
            }
        }
    }

    private static final ThreadGroup BROKER = new ThreadGroup("broker");
    private static final ByteArrayOutputStream OUT = new Printed();
    private static final ByteArrayOutputStream ERR = new Printed();
    private static Map<String, Object> answer;

    private static boolean isBroker() {
        return BROKER.parentOf(Thread.currentThread().getThreadGroup());
    }

    private static void startBroker(String[] words) {
        Thread broker = new Thread(BROKER, () -> {
            try {
                Class.forName("kafka.Kafka").getMethod("main", String[].class).invoke(null, (Object) words);
            } catch (ReflectiveOperationException thrown) {
                // capture.py notices that nobody listens.
            }
        });
        broker.setDaemon(true);
        broker.start();
    }

    private static void end(int code) {
        if (isBroker()) {
            return;
        }
        System.out.flush();
        System.err.flush();
        if (answer == null) {
            answer = Map.of("out", OUT.toString(StandardCharsets.UTF_8), "err", ERR.toString(StandardCharsets.UTF_8),
                "code", code);
        }
    }

    /** Loads a class of the neighbor's package, with System.exit() replaced by Kafka's Exit, which can be intercepted. */
    private static void redirectExits(Class<?> neighbor, String name) throws IOException, IllegalAccessException {
        CodeTransform redirect = (code, element) -> {
            if (element instanceof InvokeInstruction call
                    && call.owner().name().equalsString("java/lang/System") && call.name().equalsString("exit")) {
                code.invokestatic(ClassDesc.of(Exit.class.getName()), "exit", call.typeSymbol());
            } else {
                code.with(element);
            }
        };
        try (InputStream original = neighbor.getResourceAsStream(name + ".class")) {
            // The default resolver would load the original class.
            ClassHierarchyResolver resolver = ClassHierarchyResolver.ofResourceParsing(neighbor.getClassLoader());
            ClassFile format = ClassFile.of(ClassFile.ClassHierarchyResolverOption.of(resolver));
            byte[] changed = format.transformClass(
                format.parse(original.readAllBytes()), ClassTransform.transformingMethodBodies(redirect));
            MethodHandles.privateLookupIn(neighbor, MethodHandles.lookup()).defineClass(changed);
        }
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream answers = System.out;
        BufferedReader runs = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        System.setOut(new PrintStream(OUT, true, StandardCharsets.UTF_8));
        System.setErr(new PrintStream(ERR, true, StandardCharsets.UTF_8));
        redirectExits(UnrecognizedArgumentException.class, "ArgumentParserImpl");
        redirectExits(ToolsUtils.class, "VerifiableConsumer");
        redirectExits(ToolsUtils.class, "VerifiableProducer");
        redirectExits(ToolsUtils.class, "VerifiableShareConsumer");
        Exit.setExitProcedure((code, _) -> {
            end(code);
            throw new Ended();
        });
        ObjectMapper mapper = new ObjectMapper();
        for (String line = runs.readLine(); line != null; line = runs.readLine()) {
            JsonNode run = mapper.readTree(line);
            OUT.reset();
            ERR.reset();
            answer = null;
            System.setIn(new ByteArrayInputStream(run.get("given").asText().getBytes(StandardCharsets.UTF_8)));
            String[] words = mapper.convertValue(run.get("arguments"), String[].class);
            if (run.get("class").asText().equals("kafka.Kafka")) {
                startBroker(words);
                answers.println(mapper.writeValueAsString(Map.of("out", "", "err", "", "code", 0)));
                answers.flush();
                continue;
            }
            try {
                Class.forName(run.get("class").asText()).getMethod("main", String[].class).invoke(null, (Object) words);
                end(0);
            } catch (java.lang.reflect.InvocationTargetException thrown) {
                if (answer == null) {
                    System.err.print("Exception in thread \"main\" ");
                    thrown.getCause().printStackTrace();
                    end(1);
                }
            }
            answers.println(mapper.writeValueAsString(answer));
            answers.flush();
        }
        Runtime.getRuntime().halt(0);
    }
}
