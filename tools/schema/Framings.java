import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;
import java.util.zip.GZIPOutputStream;

import com.github.luben.zstd.Zstd;
import net.jpountz.lz4.LZ4Factory;
import net.jpountz.xxhash.XXHashFactory;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.utils.internals.BufferSupplier;
import org.xerial.snappy.Snappy;

/**
 * Gives unusual framings of compressed records to Kafka's classes, and prints whether they read each.
 *
 * <p>With kafka-clients 4.4 and its dependencies in the folder `jars`:
 * {@code java -cp 'jars/*' tools/schema/Framings.java > captures/kafka/framings-4.4.tsv}
 */
public class Framings {
    static final int GZIP = 1, SNAPPY = 2, LZ4 = 3, ZSTD = 4;
    /** Two records with the values "one" and "two". */
    static final byte[] FIRST = hex("12000000 01 06 6f6e65 00"), SECOND = hex("12000002 01 06 74776f 00");
    static final byte[] BOTH = join(FIRST, SECOND);

    public static void main(String[] arguments) throws Exception {
        gzipFramings();
        snappyFramings();
        lz4Framings();
        zstdFramings();
    }

    static void gzipFramings() throws Exception {
        byte[] whole = gzip(BOTH);
        byte[] header = Arrays.copyOf(whole, 10), body = Arrays.copyOfRange(whole, 10, whole.length);
        print(GZIP, "one member", whole);
        print(GZIP, "nothing");
        print(GZIP, "two members", gzip(FIRST), gzip(SECOND));
        print(GZIP, "an empty member first", gzip(hex("")), whole);
        print(GZIP, "an empty member last", whole, gzip(hex("")));
        print(GZIP, "other bytes at the end", whole, hex("00010203"));
        print(GZIP, "a magic number at the end", whole, hex("1f8b"));
        print(GZIP, "a cut header at the end", whole, Arrays.copyOf(header, 9));
        print(GZIP, "a header with another method at the end", whole, with(header, 2, 7), body);
        print(GZIP, "a member that is not deflate at the end", whole, header, hex("ff".repeat(20)));
        print(GZIP, "another method", with(whole, 2, 7));
        for (int flag : new int[] {0x01, 0x20, 0x40, 0x80}) {
            print(GZIP, "flag " + flag, with(whole, 3, flag));
        }
        print(GZIP, "extra field, name and comment", with(header, 3, 0x1c), hex("0200 abcd 6100 6200"), body);
        print(GZIP, "a name without its end", with(header, 3, 8), hex("6161"));
        CRC32 crc = new CRC32();
        crc.update(with(header, 3, 2));
        print(GZIP, "a header checksum", with(header, 3, 2), Arrays.copyOf(little((int) crc.getValue()), 2), body);
        print(GZIP, "a wrong header checksum", with(header, 3, 2), hex("0000"), body);
        print(GZIP, "a wrong checksum", with(whole, whole.length - 8, ~whole[whole.length - 8]));
        print(GZIP, "a wrong size", with(whole, whole.length - 4, 1));
        print(GZIP, "a cut trailer", cut(whole, 1));
        print(GZIP, "no trailer", cut(whole, 8));
    }

    static void snappyFramings() throws Exception {
        byte[] magic = hex("82534e4150505900"), header = join(magic, big(1), big(1));
        byte[] raw = Snappy.compress(BOTH), whole = chunk(raw);
        byte[] first = chunk(Snappy.compress(FIRST)), second = chunk(Snappy.compress(SECOND));
        print(SNAPPY, "a raw block", raw);
        print(SNAPPY, "nothing");
        print(SNAPPY, "a raw block and other bytes", raw, hex("00"));
        print(SNAPPY, "two raw blocks", Snappy.compress(FIRST), Snappy.compress(SECOND));
        print(SNAPPY, "the framing format of Google", hex("ff060000734e61507059"), raw);
        print(SNAPPY, "two chunks", header, first, second);
        print(SNAPPY, "the header again between chunks", header, first, header, second);
        print(SNAPPY, "the header twice at the start", header, header, whole);
        print(SNAPPY, "the header again at the end", header, whole, header);
        print(SNAPPY, "a cut header at the end", header, whole, cut(header, 1));
        print(SNAPPY, "a wrong header between chunks", header, first, with(header, 5, 0), second);
        print(SNAPPY, "a wrong header at the end", header, whole, with(header, 5, 0));
        for (int version : new int[] {-1, 0, 2, 1 << 24}) {
            print(SNAPPY, "version " + version, magic, big(version), big(1), whole);
            print(SNAPPY, "compatible version " + version, magic, big(1), big(version), whole);
            print(SNAPPY, "version " + version + " at the end", header, whole, magic, big(version), big(1));
        }
        for (int count = 1; count <= 5; count++) {
            print(SNAPPY, count + " zeros at the end", header, whole, new byte[count]);
        }
        print(SNAPPY, "an empty block between chunks", header, first, chunk(hex("00")), second);
        print(SNAPPY, "an empty chunk between chunks", header, first, big(0), second);
        print(SNAPPY, "a negative length at the end", header, whole, big(-2));
        print(SNAPPY, "a cut chunk at the end", header, whole, cut(first, 1));
    }

    static void lz4Framings() {
        byte[] header = lz4Header(0x60, 0x40), whole = lz4Block(BOTH), end = little(0);
        byte[] stored = join(little(BOTH.length | 1 << 31), BOTH), emptyStored = little(1 << 31);
        print(LZ4, "two blocks", header, lz4Block(FIRST), lz4Block(SECOND), end);
        print(LZ4, "nothing");
        print(LZ4, "a stored block", header, stored, end);
        for (int flags : new int[] {0x61, 0x62, 0x40, 0x20, 0xa0, 0xe0}) {
            print(LZ4, "FLG " + Integer.toHexString(flags), lz4Header(flags, 0x40), whole, end);
        }
        for (int descriptor : new int[] {0x30, 0x50, 0x70, 0x41, 0x42, 0x44, 0x48, 0xc0, 0x80}) {
            print(LZ4, "BD " + Integer.toHexString(descriptor), lz4Header(0x60, descriptor), whole, end);
        }
        print(LZ4, "a wrong header checksum", with(header, 6, 0), whole, end);
        print(LZ4, "a wrong content size", lz4Header(0x68, 0x40, little(1), little(0)), whole, end);
        print(LZ4, "a wrong content checksum", lz4Header(0x64, 0x40), whole, end, little(1));
        print(LZ4, "a cut content checksum", lz4Header(0x64, 0x40), whole, end, hex("00"));
        print(LZ4, "a block checksum", lz4Header(0x70, 0x40), stored, little(xxh32(BOTH)), end);
        print(LZ4, "a wrong block checksum", lz4Header(0x70, 0x40), stored, little(1), end);
        print(LZ4, "no end mark", header, whole);
        print(LZ4, "an empty stored block as the end mark", header, whole, emptyStored);
        print(LZ4, "an empty stored block between blocks", header, lz4Block(FIRST), emptyStored, lz4Block(SECOND), end);
        print(LZ4, "an empty block between blocks", header, lz4Block(FIRST), hex("01000000 00"), lz4Block(SECOND), end);
        print(LZ4, "an empty block last", header, whole, hex("01000000 00"), end);
        print(LZ4, "an empty block as the end mark", header, whole, hex("01000000 00"));
        print(LZ4, "other bytes at the end", header, whole, end, hex("010203"));
        print(LZ4, "two frames", header, lz4Block(FIRST), end, header, lz4Block(SECOND), end);
        print(LZ4, "a skippable frame first", hex("502a4d18 00000000"), header, whole, end);
    }

    static void zstdFramings() {
        byte[] whole = Zstd.compress(BOTH), skippable = hex("5f2a4d18 02000000 abcd");
        byte[] magic = hex("28b52ffd"), block = join(Arrays.copyOf(little(BOTH.length << 3 | 1), 3), BOTH);
        print(ZSTD, "one frame", whole);
        print(ZSTD, "nothing");
        print(ZSTD, "two frames", Zstd.compress(FIRST), Zstd.compress(SECOND));
        print(ZSTD, "skippable frames", skippable, Zstd.compress(FIRST), skippable, Zstd.compress(SECOND), skippable);
        print(ZSTD, "an empty frame last", whole, Zstd.compress(hex("")));
        print(ZSTD, "a cut skippable frame at the end", whole, cut(skippable, 1));
        print(ZSTD, "a byte at the end", whole, hex("00"));
        print(ZSTD, "zeros at the end", whole, new byte[8]);
        print(ZSTD, "a magic number at the end", whole, magic);
        print(ZSTD, "half a magic number at the end", whole, cut(magic, 2));
        print(ZSTD, "a second frame without its checksum", Zstd.compress(FIRST), magic, hex("04 00 510000"), SECOND);
        print(ZSTD, "a second frame that lacks a byte", Zstd.compress(FIRST), cut(Zstd.compress(SECOND), 1));
        print(ZSTD, "no last block", magic, hex("00 00"), with(block, 0, block[0] & ~1));
        print(ZSTD, "a window of 128 MiB", magic, hex("00 88"), block);
        print(ZSTD, "a window of 256 MiB", magic, hex("00 90"), block);
        print(ZSTD, "the reserved bit", magic, hex("08 00"), block);
        print(ZSTD, "the unused bit", magic, hex("10 00"), block);
        print(ZSTD, "a dictionary", magic, hex("01 00 07"), block);
        print(ZSTD, "a wrong content size", magic, hex("20 15"), block);
        print(ZSTD, "a wrong checksum", magic, hex("04 00"), block, little(1));
        print(ZSTD, "a cut checksum", magic, hex("04 00"), block);
    }

    static void print(int codec, String name, byte[]... parts) {
        byte[] payload = join(parts);
        String result = isRead(codec, payload) ? "accepted" : "rejected";
        System.out.println(codec + "\t" + name + "\t" + result + "\t" + HexFormat.of().formatHex(payload));
    }

    /** Whether a batch can be read in the way in which a broker's LogValidator reads it. */
    static boolean isRead(int codec, byte[] payload) {
        ByteBuffer batch = ByteBuffer.allocate(61 + payload.length);
        batch.putLong(0).putInt(49 + payload.length).putInt(0).put((byte) 2).putInt(0).putShort((short) codec).putInt(1);
        batch.putLong(0).putLong(0).putLong(-1).putShort((short) -1).putInt(-1).putInt(2).put(payload).flip();
        CRC32C crc = new CRC32C();
        crc.update(batch.array(), 21, batch.limit() - 21);
        batch.putInt(17, (int) crc.getValue());

        var first = MemoryRecords.readableRecords(batch).batches().iterator().next();
        try (var records = first.skipKeyValueIterator(BufferSupplier.NO_CACHING)) {
            records.forEachRemaining(record -> record.ensureValid());
            return true;
        } catch (RuntimeException | Error rejection) {
            return false;
        }
    }

    static byte[] gzip(byte[] plain) throws Exception {
        var out = new ByteArrayOutputStream();
        try (var gzip = new GZIPOutputStream(out)) {
            gzip.write(plain);
        }
        return out.toByteArray();
    }

    static byte[] chunk(byte[] block) {
        return join(big(block.length), block);
    }

    static byte[] lz4Header(int flags, int descriptor, byte[]... rest) {
        byte[] checked = join(new byte[] {(byte) flags, (byte) descriptor}, join(rest));
        return join(hex("04224d18"), checked, new byte[] {(byte) (xxh32(checked) >> 8)});
    }

    static byte[] lz4Block(byte[] plain) {
        byte[] block = LZ4Factory.safeInstance().fastCompressor().compress(plain);
        return join(little(block.length), block);
    }

    static int xxh32(byte[] bytes) {
        return XXHashFactory.safeInstance().hash32().hash(bytes, 0, bytes.length, 0);
    }

    static byte[] with(byte[] bytes, int at, int value) {
        byte[] changed = bytes.clone();
        changed[at] = (byte) value;
        return changed;
    }

    static byte[] cut(byte[] bytes, int count) {
        return Arrays.copyOf(bytes, bytes.length - count);
    }

    static byte[] big(int number) {
        return ByteBuffer.allocate(4).putInt(number).array();
    }

    static byte[] little(int number) {
        return ByteBuffer.allocate(4).order(ByteOrder.LITTLE_ENDIAN).putInt(number).array();
    }

    static byte[] hex(String digits) {
        return HexFormat.of().parseHex(digits.replace(" ", ""));
    }

    static byte[] join(byte[]... parts) {
        var out = new ByteArrayOutputStream();
        for (byte[] part : parts) {
            out.writeBytes(part);
        }
        return out.toByteArray();
    }
}
