package dohle;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;

/** The JSON that the supervisor reads and writes, so that the jar needs no library. Responses have no blanks, fractions or booleans. */
final class Json {
    private final String text;
    private int position;

    private Json(String text) {
        this.text = text;
    }

    static String write(Object value) {
        if (value instanceof Map) {
            var fields = new StringJoiner(",", "{", "}");
            ((Map<?, ?>) value).forEach((key, field) -> fields.add(write(key) + ":" + write(field)));
            return fields.toString();
        }
        if (!(value instanceof String)) {
            return String.valueOf(value);
        }
        var quoted = new StringBuilder("\"");
        for (char c : ((String) value).toCharArray()) {
            quoted.append(c < ' ' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : String.valueOf(c));
        }
        return quoted.append('"').toString();
    }

    /** Throws a RuntimeException for any other text. */
    static Map<?, ?> readObject(String text) {
        return (Map<?, ?>) new Json(text).value();
    }

    private Object value() {
        if (skip("null")) {
            return null;
        }
        if (skip("\"")) {
            return restOfString();
        }
        if (skip("[")) {
            List<Object> items = new ArrayList<>();
            for (; !skip("]"); skip(",")) {
                items.add(value());
            }
            return items;
        }
        if (skip("{")) {
            Map<Object, Object> fields = new HashMap<>();
            for (; !skip("}"); skip(",")) {
                Object key = value();
                skip(":");
                fields.put(key, value());
            }
            return fields;
        }
        int start = position;
        while (",]}".indexOf(text.charAt(position)) < 0) {
            position++;
        }
        return Long.valueOf(text.substring(start, position));
    }

    private String restOfString() {
        var string = new StringBuilder();
        while (!skip("\"")) {
            if (!skip("\\")) {
                string.append(text.charAt(position++));
            } else if (skip("u")) {
                string.append((char) Integer.parseInt(text, position, position + 4, 16));
                position += 4;
            } else {
                string.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(position++))));
            }
        }
        return string.toString();
    }

    private boolean skip(String token) {
        boolean isThere = text.startsWith(token, position);
        position += isThere ? token.length() : 0;
        return isThere;
    }
}
