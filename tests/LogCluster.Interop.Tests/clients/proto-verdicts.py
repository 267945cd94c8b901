"""Prints generated .proto files as JSON lines, each with protoc's error or null. usage: proto-verdicts.py COUNT

Declarations draw their names and numbers from small pools, so they often collide. The generator avoids the rules on which protoc releases
disagree: custom JSON names that collide, field names that differ only in case, and reversed reserved ranges."""
import json
import os
import random
import subprocess
import sys
import tempfile

chance = random.Random(1)
IMPORTS = {
    "hidden.proto": 'syntax = "proto3"; message Hidden {}',
    "shown.proto": 'syntax = "proto2"; message Shown { extensions 1 to 99; } enum Closed { ONE = 1; }',
    "lib.proto": 'syntax = "proto3"; package p.lib; import "hidden.proto"; import public "shown.proto"; message L {} enum Open { NIL = 0; }',
}


def pick(usual, rare=""):
    return chance.choice((rare if rare and chance.random() < 0.06 else usual).split("|"))


def some(make, least, most):
    return " ".join(make() for _ in range(chance.randint(least, most)))


def number():
    return pick(str(chance.randint(1, 40)), "0|-1|+3|0x10|017|09|1.0|18999|19000|19999|536870911|536870912")


def ranges():
    first = chance.randint(1, 40)
    return pick(f"{first}|{first} to {first + 5}|50, 60 to max", '0|-2|"a"|"A", "b"|"a", "a"|a|1, "a"|3, 3|7 [deprecated = true]')


def kind():
    return pick("int32|uint64|sint64|bool|float|string|bytes|Shown|p.lib.L|.p.lib.Open", "M|E|M.N|.M|lib.L|Hidden|Closed|p|a|AEntry|S")


def option():
    default = "default = " + pick('1|-1|1.5|"a"|true|NIL|inf', '3000000000|True|"\\q"|0x1F|1e|-nan|Infinity')
    return pick(f'deprecated = true|packed = true|packed = false|lazy = true|jstype = JS_STRING|{default}|{default}|json_name = "j{chance.random()}"',
                'deprecated = 1|deprecated = "true"|jstype = 1|json_name = x|unknown = 1|(unknown) = 1|ctype = CORD')


def field(labels):
    options = f" [{option()}{pick('', ', ' + option())}]" if chance.random() < 0.2 else ""
    name = pick("a|b|c|d|f|g|h|a_b|aB", "M|E|_z|message|1a")
    if chance.random() < 0.1:
        return f"{pick('', 'repeated|optional')} map<{pick('string|int64|bool', 'float|bytes|Closed|Shown')}, {kind()}> {name} = {number()}{options};"
    body = pick(f"{kind()} {name} = {number()}{options};", f"group {pick('G|g')} = {number()} {{}}")
    return f"{pick(labels, '|optional|required|repeated')} {body}{pick('', ';')}"


def enum():
    def value(given):
        return f"{pick('A|B|C|D|F|G|E_A', 'a|M|ONE')} = {given};"
    extra = pick(f"|||reserved {ranges()};", "option allow_alias = true;|option allow_alias = false;")
    return f"enum {pick('E|F', 'M|p')} {{ {extra} {pick(value(0), '|' + value(1))} {some(lambda: value(chance.randint(-1, 6)), 0, 2)} }}"


def extend(labels):
    return f"extend {pick('Shown', 'M|Closed|p.lib.L')} {{ {pick(some(lambda: field(labels), 1, 2), ' ')} }}"


def message(labels, depth=0):
    members = [lambda: field(labels)] * 8 + [
        enum,
        lambda: f"oneof {pick('o|k', 'a')} {{ {pick(some(lambda: field(''), 1, 2), ' ')} }}",
        lambda: f"{pick('reserved|reserved|extensions')} {ranges()};",
        lambda: pick("option deprecated = true;", extend(labels)),
    ] + [lambda: message(labels, depth + 1)] * (depth < 2)
    return f"message {pick('M|N|O|P', 'p|AEntry|Shown|Hidden|lib')} {{ {some(lambda: chance.choice(members)(), 0, 3)} }}"


def service():
    return "service S { " + some(lambda: f"rpc {pick('A|B|C')}({pick('Shown|stream p.lib.L', 'M|Closed|int32')}) returns (Shown);", 0, 2) + " }"


def file():
    syntax, labels = chance.choice([("proto2", "optional|required|repeated"), ("proto3", "|optional|repeated")])
    parts = [lambda: message(labels)] * 8 + [enum, enum, service, lambda: extend(labels), lambda: "option " + pick(
        'java_package = "a";|optimize_for = SPEED;', 'java_package = a;|javaPackage = "a";|optimize_for = "SPEED";')]
    return "\n".join([
        f'syntax = "{syntax}";', pick("|package p;|package p.q;", "package .p;|package p; package q;|package Shown;"), 'import "lib.proto";',
        pick("", 'import "lib.proto";|import public "hidden.proto";|import "missing.proto";|syntax = "proto2";'),
        some(lambda: chance.choice(parts)(), 1, 2)])


def write(name, text):
    with open(name, "w") as output:
        output.write(text)


with tempfile.TemporaryDirectory() as directory:
    os.chdir(directory)
    for path, content in IMPORTS.items():
        write(path, content)
    for _ in range(int(sys.argv[1])):
        content = file()
        write("test.proto", content)
        done = subprocess.run(["protoc", "-o/dev/null", "test.proto"], capture_output=True, text=True)
        print(json.dumps({"text": content, "imports": IMPORTS, "error": done.stderr if done.returncode else None}))
