package peer;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.*;

/** The message of bench/work/order.go. A null order only asks for a count. */
public record Order(UUID id, String customer, double total, Instant placed, List<Item> items, Map<String, String> tags) {
  public record Item(String sku, int quantity) {}

  static final Order SAMPLE = new Order(UUID.fromString("0192f3a4-5b6c-7d8e-9fa0-b1c2d3e4f506"), "customer-4711", 149.97,
      Instant.ofEpochSecond(1798761600, 123456789), List.of(new Item("lamp-01", 1), new Item("bulb-e27", 4), new Item("cable-2m", 2)),
      Map.of("channel", "web", "region", "eu-west"));

  static boolean complete(Order o) { return o != null && o.items.size() == 3 && o.tags.size() == 2; }

  static ByteBuffer put(ByteBuffer b, String s) {
    byte[] bytes = s.getBytes(UTF_8);
    return b.put((byte) bytes.length).put(bytes);
  }

  static String text(ByteBuffer b) {
    byte[] bytes = new byte[b.get()];
    b.get(bytes);
    return new String(bytes, UTF_8);
  }

  void pack(ByteBuffer b) {
    put(b.putLong(id.getMostSignificantBits()).putLong(id.getLeastSignificantBits()), customer);
    b.putDouble(total).putLong(placed.getEpochSecond()).putInt(placed.getNano()).put((byte) items.size());
    for (Item item : items) put(b, item.sku).put((byte) item.quantity);
    b.put((byte) tags.size());
    tags.forEach((key, value) -> put(put(b, key), value));
  }

  static Order unpack(ByteBuffer b) {
    Order o = new Order(new UUID(b.getLong(), b.getLong()), text(b), b.getDouble(), Instant.ofEpochSecond(b.getLong(), b.getInt()),
        new ArrayList<>(4), new HashMap<>(4));
    for (int n = b.get(); n > 0; n--) o.items.add(new Item(text(b), b.get()));
    for (int n = b.get(); n > 0; n--) o.tags.put(text(b), text(b));
    return o;
  }
}
