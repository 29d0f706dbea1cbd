"""The messages of Envoy's authorization service, with only the fields that the sidecar uses.

* The classes have a descriptor pool of their own, so they cannot collide with those of other
  packages.
* Texts are declared as bytes and maps as lists, which is the same on the wire. A header that is no
  UTF-8 can then be parsed, and a repeated key is not lost.

Source: Envoy API v3: service/auth/v3/external_auth.proto and attribute_context.proto;
config/core/v3/base.proto and address.proto. gRPC: grpc/health/v1/health.proto.
"""

from typing import Any, TypeAlias

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto

Message: TypeAlias = Any  # the classes are made at run time

_PACKAGE = "epochgate.authz"
_SCALARS = {
    "bytes": FieldDescriptorProto.TYPE_BYTES,
    "int32": FieldDescriptorProto.TYPE_INT32,
    "bool": FieldDescriptorProto.TYPE_BOOL,
}
# Message -> field -> number and type. `[]` marks a list.
_MESSAGES = {
    "CheckRequest": {"attributes": (1, "AttributeContext")},
    "AttributeContext": {"source": (1, "Peer"), "request": (4, "Request")},
    "Peer": {"address": (1, "Address")},
    "Address": {"socket_address": (1, "SocketAddress")},
    "SocketAddress": {"address": (2, "bytes")},
    "Request": {"http": (2, "HttpRequest")},
    "HttpRequest": {
        "method": (2, "bytes"),
        "headers": (3, "HeaderValue[]"),
        "path": (4, "bytes"),
        "host": (5, "bytes"),
        "query": (7, "bytes"),
        "body": (11, "bytes"),
        "raw_body": (12, "bytes"),
        "header_map": (13, "HeaderMap"),
    },
    "HeaderMap": {"headers": (1, "HeaderValue[]")},
    "HeaderValue": {"key": (1, "bytes"), "value": (2, "bytes"), "raw_value": (3, "bytes")},
    "CheckResponse": {
        "status": (1, "Status"),
        "denied_response": (2, "DeniedHttpResponse"),
        "ok_response": (3, "OkHttpResponse"),
    },
    "Status": {"code": (1, "int32")},  # the status of gRPC and that of HTTP have the same form
    "DeniedHttpResponse": {
        "status": (1, "Status"),
        "headers": (2, "HeaderValueOption[]"),
        "body": (3, "bytes"),
    },
    "OkHttpResponse": {
        "headers": (2, "HeaderValueOption[]"),
        "headers_to_remove": (5, "bytes[]"),
        "response_headers_to_add": (6, "HeaderValueOption[]"),
    },
    "HeaderValueOption": {"header": (1, "HeaderValue"), "append": (2, "BoolValue")},
    "BoolValue": {"value": (1, "bool")},
    "HealthCheckResponse": {"status": (1, "int32")},
}


def _make_pool() -> descriptor_pool.DescriptorPool:
    file = FileDescriptorProto(name="epochgate_authz.proto", package=_PACKAGE, syntax="proto3")
    for message_name, fields in _MESSAGES.items():
        message = file.message_type.add(name=message_name)
        for name, (number, declared) in fields.items():
            kind = declared.removesuffix("[]")
            field = message.field.add(name=name, number=number)
            field.label = field.LABEL_OPTIONAL if kind == declared else field.LABEL_REPEATED
            field.type = _SCALARS.get(kind, field.TYPE_MESSAGE)
            if kind not in _SCALARS:
                field.type_name = f".{_PACKAGE}.{kind}"
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    return pool


_POOL = _make_pool()


def _message_class(name: str) -> Message:
    return message_factory.GetMessageClass(_POOL.FindMessageTypeByName(f"{_PACKAGE}.{name}"))


CheckRequest = _message_class("CheckRequest")
CheckResponse = _message_class("CheckResponse")
HealthCheckResponse = _message_class("HealthCheckResponse")
