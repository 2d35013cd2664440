"""Usage: protobuf_clients.py BOOTSTRAP SCHEMA_FOLDER

Writes Protobuf records to the empty one-partition topics `orders` (Confluent's prefix) and `readings` (no prefix),
reads them back, and prints a JSON line per record with what Google's library finds in the bytes that arrived.
Needs: pip install 'confluent-kafka[protobuf,schemaregistry]' protobuf grpcio-tools
"""
import importlib, json, math, shutil, subprocess, sys, tempfile
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.unknown_fields import UnknownFieldSet

bootstrap, schemas = sys.argv[1:]
SCHEMA_ID = 2  # The imported common/address.proto is registered first, and gets 1.
MODULES = {f"{SCHEMA_ID}.proto": "shop", "readings-key.proto": "sensor", "readings-value.proto": "reading"}
with tempfile.TemporaryDirectory() as folder:
    shutil.copytree(schemas, folder, dirs_exist_ok=True)
    for file, module in MODULES.items():  # Python needs names that it can import.
        Path(folder, file).rename(Path(folder, module + ".proto"))
    files = [str(file.relative_to(folder)) for file in Path(folder).rglob("*.proto")]
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", *files], cwd=folder, check=True)
    sys.path.insert(0, folder)
    shop, sensor, reading = (importlib.import_module(module + "_pb2") for module in MODULES.values())
Order, Scalars, Category, Sensor, Reading = shop.Order, shop.Scalars, shop.Category, sensor.Sensor, reading.Reading


def walk(message):
    if message.DESCRIPTOR.full_name == "google.protobuf.Timestamp":
        return message.ToJsonString()
    found = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if field.message_type and field.message_type.GetOptions().map_entry:
            inner = field.message_type.fields_by_name["value"]
            found[field.name] = {k if isinstance(k, str) else json.dumps(k): one(inner, value[k]) for k in sorted(value)}
        elif field.is_repeated:
            found[field.name] = [one(field, element) for element in value]
        elif not field.has_presence or message.HasField(field.name):
            found[field.name] = one(field, value)
    for unknown in UnknownFieldSet(message):
        found[str(unknown.field_number)] = unknown.data if isinstance(unknown.data, int) else unknown.data.decode()
    return found


def one(field, value):
    if field.message_type:
        return walk(value)
    if field.enum_type and value in field.enum_type.values_by_number:
        return field.enum_type.values_by_number[value].name
    if isinstance(value, float) and not math.isfinite(value):
        return json.dumps(value)  # Spells them NaN, Infinity and -Infinity.
    return value.hex() if isinstance(value, bytes) else value


tea, cup = Order.Item(sku="tea", quantity=2, price=4.5), Order.Item(sku="cup", quantity=1, price=12.99)
newer = Order(id=4715, customer={"name": "Eve"})
newer.MergeFromString(b"\xa0\x06\x07" b"\xaa\x06\x03new")  # As from a newer schema: 100 = 7, 101 = "new".
orders = [
    ("order-4711", Order(
        id=4711, customer={"name": "Ann", "home": {"street": "1 Main St", "city": "Zürich", "zip": 8001}},
        items=[tea, cup], status="PAID", labels={"channel": "web", "gift": ""}, shelves={7: tea, -1: cup, 0: {}},
        answers={True: "yes", False: "no"}, card="visa", created={"seconds": 1700000000}, coupon={"value": "TEN"},
        priority=3, codes=[1, 300, -2], weights=[0.25, 1.5], paid=True, history=["NEW", "PAID"], note={"text": "ring"})),
    ("order-4712", Order(  # Fields with presence, set to their defaults.
        id=4712, customer={"name": "Bob"}, status="CANCELED", voucher=0, priority=0, coupon={},
        created={"seconds": 1700000001, "nanos": 123000000})),
    ("order-4713", Order(id=4713, status="SHIPPED", invoice={"city": "Oslo"}, items=[{}], paid=True,
                         created={"seconds": 1700000002, "nanos": 123456789})),
    ("order-empty", Order()),
    ("order-4714", Order(id=4714, status=42, history=[2, 42, -1])),  # The schema has no status 42.
    ("order-4715", newer),
    ("scalars-max", Scalars(
        a_double=sys.float_info.max, a_float=math.inf, an_int32=2**31 - 1, an_int64=2**63 - 1, a_uint32=2**32 - 1,
        a_uint64=2**64 - 1, a_sint32=2**31 - 1, a_sint64=2**63 - 1, a_fixed32=2**32 - 1, a_fixed64=2**64 - 1,
        an_sfixed32=2**31 - 1, an_sfixed64=2**63 - 1, a_bool=True, a_string="Grüße, 世界 🦈", some_bytes=b"\0\x7f\x80\xff")),
    ("scalars-min", Scalars(a_double=-math.inf, a_float=0.1, an_int32=-2**31, an_int64=-2**63, a_sint32=-2**31,
                            a_sint64=-2**63, an_sfixed32=-2**31, an_sfixed64=-2**63)),
    ("scalars-nan", Scalars(a_double=math.nan, a_float=math.nan, an_int32=-1, a_sint32=-1, a_string='"a"\n\\')),
    ("category", Category(name="all", children=[{"name": "drinks", "children": [{"name": "tea"}]}, {"name": "cups"}])),
    ("item", tea),
    ("customer", Order.Customer(name="Cy", home={"city": "Rome"})),
    ("note", Order.Note(text="fragile")),
    ("order-4712", None),
]
readings = [  # A value is the concatenation of its parts, which a parser has to merge.
    (Sensor(site="north", number=1), [Reading(sequence=1, value=21.5, unit="kelvin", quality="GOOD", samples=[1, -2, 300],
                                              deltas=[-1, 0, 64], calibration={"offset": 0.25, "by": "Ann"})]),
    (Sensor(site="north", number=2), [Reading(sequence=2)]),
    (Sensor(site="south"), [Reading(sequence=0, value=-1.5, unit="celsius", quality="DOUBTFUL", calibration={})]),
    (Sensor(site="south", number=4), [
        Reading(sequence=3, value=1, unit="bar", samples=[1, 2], deltas=[-1], calibration={"offset": 0.5}, range={"low": -5, "high": 5}),
        Reading(sequence=4, value=2.5, samples=[3], deltas=[2, -3], calibration={"by": "Bob"}, range={"high": 9})]),
]

registry = SchemaRegistryClient.new_client({"url": "mock://"})
common = {"bootstrap.servers": bootstrap, "enable.metrics.push": False}
sent = []  # The topic, the value's type and the length of its prefix.
writer = Producer({**common, "client.id": "protobuf-writer", "compression.type": "zstd", "linger.ms": 1000})
for key, message in orders:
    if message is None:
        value = None
        sent.append(("orders", None, 0))
    else:
        value = ProtobufSerializer(type(message), registry)(message, SerializationContext("orders", MessageField.VALUE))
        assert value[:5] == b"\0" + SCHEMA_ID.to_bytes(4, "big"), "the file's name is not the id that the registry gave"
        sent.append(("orders", type(message), len(value) - message.ByteSize()))
    writer.produce("orders", value, key, partition=0)
assert writer.flush(30) == 0
writer = Producer({**common, "client.id": "plain-writer", "linger.ms": 1000})
for key, parts in readings:
    writer.produce("readings", b"".join(part.SerializeToString() for part in parts), key.SerializeToString(), partition=0)
    sent.append(("readings", Reading, 0))
assert writer.flush(30) == 0

reader = Consumer({**common, "client.id": "protobuf-reader", "group.id": "protobuf-readers", "enable.auto.commit": False})
reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in ("orders", "readings")])
records = sorted(reader.consume(len(sent), 30), key=lambda record: (record.topic(), record.offset()))
reader.close()
for record, (topic, kind, prefix) in zip(records, sent, strict=True):
    assert not record.error() and record.topic() == topic
    print(json.dumps({"topic": topic, "type": kind and kind.DESCRIPTOR.full_name,
                      "key": walk(Sensor.FromString(record.key())) if topic == "readings" else None,
                      "value": kind and walk(kind.FromString(record.value()[prefix:]))}, ensure_ascii=False))
