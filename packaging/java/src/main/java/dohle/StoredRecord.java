package dohle;

import java.nio.charset.StandardCharsets;
import java.util.AbstractMap.SimpleImmutableEntry;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;

/** A record of a topic. Its key, its value and the values of its headers may be null. */
public final class StoredRecord {
    private final Map<?, ?> fields;

    StoredRecord(Object fields) {
        this.fields = (Map<?, ?>) fields;
    }

    public int partition() {
        return ((Long) fields.get("partition")).intValue();
    }

    public long offset() {
        return (Long) fields.get("offset");
    }

    /** Milliseconds since 1970. */
    public long timestamp() {
        return (Long) fields.get("timestamp");
    }

    public byte[] key() {
        return decode(fields.get("key"));
    }

    public byte[] value() {
        return decode(fields.get("value"));
    }

    /** The value as UTF-8. */
    public String text() {
        byte[] value = value();
        return value == null ? null : new String(value, StandardCharsets.UTF_8);
    }

    public List<Map.Entry<String, byte[]>> headers() {
        List<Map.Entry<String, byte[]>> headers = new ArrayList<>();
        for (Object item : (List<?>) fields.get("headers")) {
            var header = (Map<?, ?>) item;
            headers.add(new SimpleImmutableEntry<>((String) header.get("key"), decode(header.get("value"))));
        }
        return headers;
    }

    @Override
    public String toString() {
        return partition() + "@" + offset() + ": " + text();
    }

    private static byte[] decode(Object text) {
        return text == null ? null : Base64.getDecoder().decode((String) text);
    }
}
