"""The message Order of schemas/2.proto. Python's protobuf cannot parse that file, and protoc is a large download."""

from typing import Any

from google.protobuf import descriptor_pb2, message_factory, text_format  # type: ignore[import-untyped]

DESCRIPTOR = """
name: "2.proto"
syntax: "proto3"
message_type {
  name: "Order"
  field { number: 1 name: "id" type: TYPE_INT64 }
  field { number: 2 name: "created" type: TYPE_INT64 }
  field { number: 3 name: "status" type: TYPE_ENUM type_name: ".Status" }
  field { number: 4 name: "customer" type: TYPE_MESSAGE type_name: ".Customer" }
  field { number: 5 name: "items" type: TYPE_MESSAGE type_name: ".Item" label: LABEL_REPEATED }
  field { number: 6 name: "note" type: TYPE_STRING }
  field { number: 7 name: "gift" type: TYPE_BOOL }
}
message_type {
  name: "Customer"
  field { number: 1 name: "name" type: TYPE_STRING }
  field { number: 2 name: "email" type: TYPE_STRING }
  field { number: 3 name: "city" type: TYPE_STRING }
}
message_type {
  name: "Item"
  field { number: 1 name: "sku" type: TYPE_STRING }
  field { number: 2 name: "quantity" type: TYPE_INT32 }
  field { number: 3 name: "price" type: TYPE_DOUBLE }
}
enum_type {
  name: "Status"
  value { number: 0 name: "NEW" }
  value { number: 1 name: "PAID" }
  value { number: 2 name: "SENT" }
}
"""

FILE = text_format.Parse(DESCRIPTOR, descriptor_pb2.FileDescriptorProto())
OrderMessage: Any = message_factory.GetMessages([FILE])["Order"]
