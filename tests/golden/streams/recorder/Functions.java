import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.streams.kstream.Windowed;

/**
 * The closed library of functions that a case may use: expressions over variables, such as
 * {@code value.field(1).long}, and combiners of two values, such as {@code sum}.
 * The README defines each one; another language implements this file and no more.
 */
final class Functions {
    private Functions() { }

    /** The variables that an expression can name. Unlike Map.of, it holds nulls. */
    static final class Scope extends HashMap<String, Object> {
        private static final long serialVersionUID = 1L;

        static Scope of(Object key, Object value) {
            Scope scope = new Scope();
            scope.put("key", key);
            scope.put("value", value);
            return scope;
        }
    }

    /** One link of an expression: a name and the literal text between its parentheses, or null. */
    private record Call(String name, String argument) { }

    static Object evaluate(String expression, Scope scope) {
        List<Call> calls = parse(expression);
        Object result = subject(calls.get(0), scope);
        for (Call call : calls.subList(1, calls.size())) {
            result = apply(call, result, scope);
        }
        return result;
    }

    static boolean test(String expression, Scope scope) {
        return (Boolean) evaluate(expression, scope);
    }

    /** Splits at the dots that stand outside parentheses. */
    private static List<Call> parse(String expression) {
        List<Call> calls = new ArrayList<>();
        int at = 0;
        while (at < expression.length()) {
            int end = at;
            while (end < expression.length() && expression.charAt(end) != '.' && expression.charAt(end) != '(') {
                end++;
            }
            String name = expression.substring(at, end);
            String argument = null;
            if (end < expression.length() && expression.charAt(end) == '(') {
                int close = expression.indexOf(')', end);
                argument = expression.substring(end + 1, close);
                end = close + 1;
            }
            calls.add(new Call(name, argument));
            at = end + 1;
        }
        return calls;
    }

    private static Object subject(Call call, Scope scope) {
        return switch (call.name) {
            case "null" -> null;
            case "true" -> true;
            case "text" -> call.argument;
            case "number" -> Long.valueOf(call.argument);
            default -> {
                if (!scope.containsKey(call.name)) {
                    throw new IllegalArgumentException("no such variable: " + call.name);
                }
                yield scope.get(call.name);
            }
        };
    }

    private static Object apply(Call call, Object it, Scope scope) {
        String argument = call.argument;
        switch (call.name) {
            case "is_null": return it == null;
            case "not_null": return it != null;
            case "not": return !(Boolean) it;
            case "or": return it == null ? argument : it;
            case "or_number": return it == null ? Long.valueOf(argument) : it;
            case "concat": return text(it) + text(scope.get(argument));
            case "plus": return number(it) + number(scope.get(argument));
            case "is": return it != null && text(it).equals(argument);
            case "contains": return it != null && text(it).contains(argument);
            case "gt": return it != null && number(it) > Long.parseLong(argument);
            case "lt": return it != null && number(it) < Long.parseLong(argument);
            default:
        }
        if (it == null) {
            return null;
        }
        return switch (call.name) {
            case "upper" -> text(it).toUpperCase();
            case "lower" -> text(it).toLowerCase();
            case "append" -> text(it) + argument;
            case "prepend" -> argument + text(it);
            case "take" -> text(it).substring(0, Math.min(Integer.parseInt(argument), text(it).length()));
            case "field" -> {
                String[] pieces = text(it).split(",", -1);
                int index = Integer.parseInt(argument);
                yield index < pieces.length ? pieces[index] : null;
            }
            case "split" -> Arrays.stream(text(it).split(java.util.regex.Pattern.quote(argument)))
                .filter(piece -> !piece.isEmpty()).toList();
            case "length" -> (long) text(it).length();
            case "text" -> text(it);
            case "long" -> parsed(text(it));
            case "integer" -> parsed(text(it)) == null ? null : parsed(text(it)).intValue();
            case "double" -> parsed(text(it)) == null ? null : parsed(text(it)).doubleValue();
            case "add" -> number(it) + Long.parseLong(argument);
            case "times" -> number(it) * Long.parseLong(argument);
            case "mod" -> number(it) % Long.parseLong(argument);
            case "null_if" -> text(it).equals(argument) ? null : it;
            case "fail_if" -> {
                if (text(it).equals(argument)) {
                    throw new IllegalStateException("failed on " + argument);
                }
                yield it;
            }
            case "window_key" -> ((Windowed<?>) it).key();
            case "window_start" -> ((Windowed<?>) it).window().start();
            case "window_end" -> ((Windowed<?>) it).window().end();
            default -> throw new IllegalArgumentException("no such function: " + call.name);
        };
    }

    /** Joiners (left, right), aggregators (aggregate, value), reducers (old, new) and session mergers (one, two). */
    static Object combine(String name, Object key, Object a, Object b) {
        return switch (name) {
            case "first" -> a;
            case "second" -> b;
            case "null" -> null;
            case "sum" -> number(a) + number(b);
            case "minus" -> number(a) - number(b);
            case "sum_or_null" -> number(a) + number(b) == 0 ? null : (Object) (number(a) + number(b));
            case "max" -> a == null ? b : b == null ? a : (Object) Math.max(number(a), number(b));
            case "min" -> a == null ? b : b == null ? a : (Object) Math.min(number(a), number(b));
            case "pair" -> text(a) + "+" + text(b);
            case "key_pair" -> text(key) + ":" + text(a) + "+" + text(b);
            case "list" -> a == null || text(a).isEmpty() ? text(b) : text(a) + "," + text(b);
            case "unlist" -> {
                List<String> pieces = new ArrayList<>(Arrays.asList(text(a).split(",")));
                pieces.remove(text(b));
                yield String.join(",", pieces);
            }
            case "pair_or_null" -> a == null || b == null ? null : text(a) + "+" + text(b);
            case "fail" -> throw new IllegalStateException("failed on " + text(a) + " and " + text(b));
            default -> throw new IllegalArgumentException("no such combiner: " + name);
        };
    }

    static String text(Object it) {
        if (it instanceof Windowed<?> windowed) {
            return text(windowed.key()) + "@" + windowed.window().start() + "/" + windowed.window().end();
        }
        return Objects.toString(it);
    }

    private static long number(Object it) {
        return it == null ? 0 : it instanceof Number number ? number.longValue() : Long.parseLong(text(it));
    }

    private static Long parsed(String text) {
        return text.matches("-?[0-9]{1,18}") ? Long.valueOf(text) : null;
    }
}
