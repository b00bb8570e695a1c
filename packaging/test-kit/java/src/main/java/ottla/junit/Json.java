package ottla.junit;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/**
 * Reads and writes the JSON that the cluster uses. A JSON library would be a dependency that could
 * conflict with the application's version of that library.
 */
final class Json {
  private static final String ESCAPES = "\"\\/bfnrt";
  private static final String ESCAPED = "\"\\/\b\f\n\r\t";

  private final String text;
  private int position;

  private Json(String text) {
    this.text = text;
  }

  /** Formats an object whose values are strings or numbers. */
  static String format(Map<String, ?> fields) {
    StringJoiner object = new StringJoiner(",", "{", "}");
    fields.forEach(
        (name, value) ->
            object.add(quote(name) + ":" + (value instanceof String text ? quote(text) : value)));
    return object.toString();
  }

  /** Parses an object, or throws {@link IllegalArgumentException}. */
  static Map<String, Object> parse(String text) {
    return new Json(text).readObject();
  }

  private static String quote(String text) {
    StringBuilder quoted = new StringBuilder("\"");
    for (char character : text.toCharArray()) {
      if (character == '"' || character == '\\' || character < ' ') {
        quoted.append(String.format("\\u%04x", (int) character));
      } else {
        quoted.append(character);
      }
    }
    return quoted.append('"').toString();
  }

  private Object readValue() {
    skipWhitespace();
    if (text.startsWith("{", position)) {
      return readObject();
    } else if (text.startsWith("[", position)) {
      return readArray();
    } else if (text.startsWith("\"", position)) {
      return readString();
    } else if (accept("true")) {
      return true;
    } else if (accept("false")) {
      return false;
    } else if (accept("null")) {
      return null;
    }
    return readNumber();
  }

  private Map<String, Object> readObject() {
    Map<String, Object> fields = new LinkedHashMap<>();
    expect("{");
    while (!accept("}")) {
      if (!fields.isEmpty()) {
        expect(",");
      }
      String name = readString();
      expect(":");
      fields.put(name, readValue());
    }
    return fields;
  }

  private List<Object> readArray() {
    List<Object> elements = new ArrayList<>();
    expect("[");
    while (!accept("]")) {
      if (!elements.isEmpty()) {
        expect(",");
      }
      elements.add(readValue());
    }
    return elements;
  }

  private String readString() {
    StringBuilder value = new StringBuilder();
    expect("\"");
    for (char character = next(); character != '"'; character = next()) {
      value.append(character == '\\' ? readEscape() : character);
    }
    return value.toString();
  }

  private char readEscape() {
    char escape = next();
    if (escape == 'u') {
      return (char) Integer.parseInt(new String(new char[] {next(), next(), next(), next()}), 16);
    }
    int index = ESCAPES.indexOf(escape);
    if (index < 0) {
      throw error("an escape sequence");
    }
    return ESCAPED.charAt(index);
  }

  private BigDecimal readNumber() {
    int start = position;
    while (position < text.length() && "+-.0123456789eE".indexOf(text.charAt(position)) >= 0) {
      position++;
    }
    return new BigDecimal(text.substring(start, position));
  }

  private char next() {
    if (position == text.length()) {
      throw error("more input");
    }
    return text.charAt(position++);
  }

  private void expect(String token) {
    if (!accept(token)) {
      throw error(token);
    }
  }

  private boolean accept(String token) {
    skipWhitespace();
    boolean found = text.startsWith(token, position);
    if (found) {
      position += token.length();
    }
    return found;
  }

  private void skipWhitespace() {
    while (position < text.length() && Character.isWhitespace(text.charAt(position))) {
      position++;
    }
  }

  private IllegalArgumentException error(String expected) {
    return new IllegalArgumentException(
        "expected " + expected + " at position " + position + " of " + text);
  }
}
