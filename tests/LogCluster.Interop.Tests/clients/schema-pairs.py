"""Prints pairs of similar schemas as JSON lines, with the verdict of another library. usage: schema-pairs.py avro|json|protobuf COUNT"""
import base64
import json
import random
import sys

chance = random.Random(1)


class Choices:
    """Two of one seed make the same choice at each place, unless one of them strays."""

    def __init__(self, seed, odds):
        self.seed, self.odds = seed, odds

    def __call__(self, place, options):
        return (chance if chance.random() < self.odds else random.Random(f"{self.seed} {place}")).choice(options)


DEFAULTS = {"null": None, "boolean": True, "int": 1, "long": 1, "float": 1.5, "double": 1.5, "string": "", "bytes": ""}


def avro_type(pick, at, in_union=False):
    nested = [] if len(at) > 3 else ["record"] * 4 + ["array", "map"] + ([] if in_union else ["union"] * 4)
    kind = pick(at, ([] if at == "T" else list(DEFAULTS)) + ["enum", "fixed"] + nested)
    named = {"type": kind, **pick(at + " name", [{"name": at}] * 4 + [{"name": at + "2"}, {"name": at + "2", "aliases": [at]}])}
    if kind == "record":
        return {**named, "fields": [avro_field(pick, at + name, name) for name in "abc" if pick(f"{at} has {name}", [0, 1, 1])]}
    if kind == "enum":
        return {**named, "symbols": list(pick(at + " symbols", ["A", "AB", "CBA"])), **pick(at + " other", [{}, {"default": "A"}])}
    if kind == "fixed":
        return {**named, "size": pick(at + " size", [1, 2])}
    if kind == "union":
        branches = [avro_type(pick, at + name, True) for name in pick(at + " branches", ["x", "xy", "zyx"])]
        return list({one if isinstance(one, str) else one.get("name", one["type"]): one for one in branches}.values())
    if kind in ("array", "map"):
        return {"type": kind, "items" if kind == "array" else "values": avro_type(pick, at + "e")}
    return kind


def avro_field(pick, at, name):
    field = {**pick(at + " field", [{"name": name}, {"name": name + "2", "aliases": [name]}]), "type": avro_type(pick, at)}
    first = field["type"][0] if isinstance(field["type"], list) else field["type"]
    return {**field, "default": DEFAULTS[first]} if isinstance(first, str) and pick(at + " default", [0, 1, 1]) else field


def avro_pair(picks):
    from avro import compatibility, schema

    writer, reader = (json.dumps(avro_type(pick, "T")) for pick in picks)
    result = compatibility.ReaderWriterCompatibilityChecker().get_compatibility(schema.parse(reader), schema.parse(writer))
    return {"writer": writer, "reader": reader, "reads": result.compatibility is compatibility.SchemaCompatibilityType.compatible}


def json_rule(pick, at):
    kind = pick(at, ["string", "integer", "number", "null", "enum", "any"] + (["object"] * 6 + ["array", "of"] * 2 if len(at) < 3 else []))
    if kind == "any":
        return pick(at + " any", [{}, {"not": {"type": "null"}}, {"type": "array", "items": {"$ref": "#"}}, {"type": ["null", "string"]}])
    if kind == "enum":
        return {"enum": pick(at + " values", [["a"], ["a", 1], ["a", 1, None]])}
    if kind == "of":
        return {pick(at + " of", ["anyOf", "oneOf", "allOf"]): [json_rule(pick, at + name) for name in pick(at + " count", ["xy", "xyz"])]}
    if kind == "object":
        words = {
            "properties": [{name: json_rule(pick, at + name) for name in "ab" if pick(f"{at} has {name}", [0, 1, 1])}] * 9,
            "additionalProperties": [False, False, False, {"type": "integer"}],
            "patternProperties": [{"^[ac]": {"type": "number"}}],
            "required": [["a"]],
            "dependencies": [{"a": ["b"]}],
        }
    elif kind == "array":
        item = json_rule(pick, at + "e")
        words = {"items": [item, item, [item]], "additionalItems": [False], "maxItems": [1], "uniqueItems": [True]}
    elif kind == "string":
        words = {"minLength": [0, 1], "maxLength": [1, 2], "pattern": ["^a"]}
    else:
        words = {"minimum": [0, 1], "exclusiveMinimum": [0], "maximum": [2, 4], "multipleOf": [2, 4]}
    chosen = {word: pick(f"{at} {word}", values + [None] * 3) for word, values in words.items()}
    return {"type": kind, **{word: value for word, value in chosen.items() if value is not None}}


def json_value(depth=0):
    kind = chance.randrange(3 + 3 * depth) if depth < 2 else 2
    if kind == 0:
        return {name: json_value(depth + 1) for name in "abcd" if chance.random() < 0.35}
    if kind == 1:
        return [json_value(depth + 1) for _ in range(chance.randrange(3))]
    return chance.choice([None, True, -1, 0, 0.5, 1, 2, 4, 6, "", "a", "ba", "abc"])


def json_pair(picks):
    from jsonschema import Draft7Validator

    writer, reader = (json_rule(pick, "T") for pick in picks)
    values = [json_value() for _ in range(60)]
    valid = list(map(Draft7Validator(writer).is_valid, values))
    reads = all(map(Draft7Validator(reader).is_valid, (value for value, is_valid in zip(values, valid) if is_valid)))
    return {"writer": json.dumps(writer), "reader": json.dumps(reader), "reads": reads, "values": values, "valid": valid}


def protobuf_class(pick):
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

    file = descriptor_pb2.FileDescriptorProto(name="a.proto", syntax="proto3")
    file.enum_type.add(name="E").value.add(name="ZERO", number=0)
    for name in "AB":
        message = file.message_type.add(name=name)
        for number in (number for number in range(1, 5) if pick(f"{name} has {number}", [0, 1, 1])):
            kind = pick(f"{name}{number}", [*range(1, 10), *range(12, 19), 9, 12] + [11] * (4 if name == "A" else 0))
            field = message.field.add(name=f"f{number}", number=number, type=kind, type_name={11: ".B", 14: ".E"}.get(kind))
            label = pick(f"{name} label {number}", ["one", "many"] + ["choice"] * (2 if number > 2 else 0))
            field.label = field.LABEL_REPEATED if label == "many" else field.LABEL_OPTIONAL
            if label == "choice":
                field.oneof_index = 0
        if any(field.HasField("oneof_index") for field in message.field):
            message.oneof_decl.add(name="choice")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return base64.b64encode(file.SerializeToString()).decode(), message_factory.MessageFactory(pool).GetPrototype(pool.FindMessageTypeByName("A"))


def fill(message):
    for field in message.DESCRIPTOR.fields:
        present, is_list = getattr(message, field.name), field.label == field.LABEL_REPEATED
        value = {1: 0.1, 2: 1.5, 3: -(2**40) - 1, 5: -3, 8: True, 9: "é", 12: b"\xff", 15: -1, 17: -9, 18: -9}.get(field.type, 300)
        if field.message_type:
            fill(present.add() if is_list else present)
        elif is_list:
            present.extend([value, value])
        else:
            setattr(message, field.name, value)
    return message


def arrives(written, read):
    """Each value that the reader has a field for must be in that field."""
    found = {field.number: value for field, value in read.ListFields()}
    return all(field.number in found for field, _ in written.ListFields() if field.number in read.DESCRIPTOR.fields_by_number)


def protobuf_pair(picks):
    from google.protobuf.message import DecodeError

    (writer, writing), (reader, reading) = map(protobuf_class, picks)
    message = fill(writing())
    data = message.SerializeToString()
    try:
        reads = arrives(message, reading.FromString(data))
    except (DecodeError, UnicodeDecodeError):
        reads = False
    return {"writer": writer, "reader": reader, "reads": reads, "data": base64.b64encode(b"\0" + data).decode()}


make, seed, left = {"avro": avro_pair, "json": json_pair, "protobuf": protobuf_pair}[sys.argv[1]], 0, int(sys.argv[2])
while left:
    seed += 1
    pair = make([Choices(seed, 0), Choices(seed, 0.15)])
    if pair["writer"] != pair["reader"]:
        left -= 1
        print(json.dumps(pair))
