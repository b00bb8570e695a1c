// Writes a segment in message formats 0 and 1 with Apache Kafka's client library. See README.md for the command.
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;

import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MemoryRecordsBuilder;

public class Generate {
    static long offset = 0;

    public static void main(String[] arguments) throws Exception {
        try (OutputStream out = Files.newOutputStream(Path.of("00000000000000000000.log"))) {
            for (byte magic = 0; magic <= 1; magic++) {
                for (String codec : new String[] {"none", "gzip", "snappy", "lz4"}) {
                    write(out, magic, codec, TimestampType.CREATE_TIME, 1);
                }
            }
            write(out, (byte) 1, "gzip", TimestampType.LOG_APPEND_TIME, 1);
            write(out, (byte) 1, "gzip", TimestampType.CREATE_TIME, 2);
            write(out, (byte) 2, "none", TimestampType.CREATE_TIME, 1);
        }
    }

    // Writes three records whose offsets differ by `step`. The last record is a tombstone.
    static void write(OutputStream out, byte magic, String codec, TimestampType type, int step) throws Exception {
        long appendTime = type == TimestampType.LOG_APPEND_TIME ? 1000 + offset + 2 : -1;
        MemoryRecordsBuilder builder = MemoryRecords.builder(
            ByteBuffer.allocate(1024), magic, Compression.of(codec).build(), type, offset, appendTime);
        for (int index = 0; index < 3; index++) {
            byte[] value = index == 2 ? null : bytes("v" + offset);
            builder.appendWithOffset(offset, 1000 + offset, bytes("k" + offset % 7), value);
            offset += index == 2 ? 1 : step;
        }
        Channels.newChannel(out).write(builder.build().buffer());
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
