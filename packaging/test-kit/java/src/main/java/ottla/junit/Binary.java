package ottla.junit;

import java.io.IOException;
import java.io.InputStream;
import java.net.URL;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;

/** Finds the Ottla binary: {@code OTTLA_BINARY}, or the binary in this platform's jar. */
final class Binary {
  private Binary() {}

  /** Returns the binary's path. The method is synchronized because a JVM can lock a file once. */
  static synchronized String find() {
    String configured = System.getenv("OTTLA_BINARY");
    if (configured != null && !configured.isEmpty()) {
      return configured;
    }
    String classifier = classifier();
    URL binary = Binary.class.getResource("/ottla/bin/" + classifier + "/ottla");
    URL checksum = Binary.class.getResource("/ottla/bin/" + classifier + "/ottla.sha256");
    if (binary == null || checksum == null) {
      throw new OttlaException(
          "the class path has no Ottla binary for " + classifier + "\n"
              + "hint: add a dependency on ottla:ottla-junit with the classifier " + classifier
              + ", or set OTTLA_BINARY to the path of an Ottla binary");
    }
    Path cache = cacheDirectory();
    try (InputStream input = checksum.openStream()) {
      String version = new String(input.readAllBytes(), StandardCharsets.US_ASCII).strip();
      return unpack(binary, cache.resolve(version)).toString();
    } catch (IOException e) {
      throw new OttlaException(
          "cannot unpack the Ottla binary into " + cache + ": " + e + "\n"
              + "hint: set XDG_CACHE_HOME to a writable directory, or set OTTLA_BINARY",
          e);
    }
  }

  /** Returns this platform's name in the convention of os-maven-plugin. */
  private static String classifier() {
    String os = System.getProperty("os.name").toLowerCase(Locale.ROOT).split(" ")[0];
    String architecture = System.getProperty("os.arch");
    return os.replace("mac", "osx")
        + "-"
        + architecture.replace("amd64", "x86_64").replace("aarch64", "aarch_64");
  }

  private static Path cacheDirectory() {
    String configured = System.getenv("XDG_CACHE_HOME");
    if (configured != null && !configured.isEmpty()) {
      return Path.of(configured, "ottla-junit");
    }
    return Path.of(System.getProperty("user.home"), ".cache", "ottla-junit");
  }

  /** Unpacks the binary unless an earlier run did. A lock excludes other JVMs. */
  private static Path unpack(URL resource, Path directory) throws IOException {
    Path binary = directory.resolve("ottla");
    if (Files.exists(binary)) {
      return binary;
    }
    Files.createDirectories(directory);
    Path lockFile = directory.resolve("lock");
    try (FileChannel channel =
            FileChannel.open(lockFile, StandardOpenOption.CREATE, StandardOpenOption.WRITE);
        InputStream input = resource.openStream()) {
      // Closing the channel releases the lock.
      channel.lock();
      if (!Files.exists(binary)) {
        Path partial = directory.resolve("ottla.partial");
        Files.copy(input, partial, StandardCopyOption.REPLACE_EXISTING);
        Files.setPosixFilePermissions(partial, PosixFilePermissions.fromString("rwxr-xr-x"));
        Files.move(partial, binary, StandardCopyOption.ATOMIC_MOVE);
      }
    }
    return binary;
  }
}
