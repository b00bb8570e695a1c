package ottla.junit;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The system properties that hold one cluster's addresses.
 *
 * <p>Spring's context cache stops clusters in any order. A property always refers to the newest
 * running cluster that set it, and regains its original value when no such cluster remains.
 */
final class AddressProperties {
  // The class's lock guards both collections. An original value is null if the property was unset.
  private static final List<AddressProperties> ACTIVE = new ArrayList<>();
  private static final Map<String, String> ORIGINAL_VALUES = new HashMap<>();

  private final List<String> names;
  private final String addresses;

  private AddressProperties(List<String> names, String addresses) {
    this.names = names.stream().distinct().toList();
    this.addresses = addresses;
  }

  /** Sets each named property to the addresses. */
  static synchronized AddressProperties set(List<String> names, String addresses) {
    AddressProperties properties = new AddressProperties(names, addresses);
    for (String name : properties.names) {
      String previous = System.setProperty(name, addresses);
      if (!ORIGINAL_VALUES.containsKey(name)) {
        ORIGINAL_VALUES.put(name, previous);
      }
    }
    ACTIVE.add(properties);
    return properties;
  }

  /** Removes this cluster's addresses from the properties. Further calls do nothing. */
  void restore() {
    synchronized (AddressProperties.class) {
      if (ACTIVE.remove(this)) {
        names.forEach(AddressProperties::update);
      }
    }
  }

  private static void update(String name) {
    String value =
        ACTIVE.stream()
            .filter(properties -> properties.names.contains(name))
            .map(properties -> properties.addresses)
            .reduce((older, newer) -> newer)
            .orElseGet(() -> ORIGINAL_VALUES.remove(name));
    if (value == null) {
      System.clearProperty(name);
    } else {
      System.setProperty(name, value);
    }
  }
}
