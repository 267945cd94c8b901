using System.Numerics;
using System.Text;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Google.Protobuf.WellKnownTypes;
using LogCluster.SchemaFormats.Common;
using static LogCluster.SchemaFormats.Tests.FormatTests;

namespace LogCluster.SchemaFormats.Tests;

/// <summary>JSON is encoded exactly or rejected, and decoding followed by encoding preserves a record.</summary>
public sealed class ExactValueTests
{
    private const string Price = "{'type':'bytes','logicalType':'decimal','precision':6,'scale':2}";

    private static readonly string[] Words =
    [
        "",
        "A",
        "NaN",
        "12.50",
        "1970-01-02",
        "00:00:01",
        "P1D",
        "int",
        "null",
        "map",
        "base64",
        "é",
    ];

    [Theory]
    [InlineData(Price, "'12.50'", "12.50")]
    [InlineData(Price, "125e-1", "12.50")]
    [InlineData(Price, "'tea'", null)]
    [InlineData(Price, "''", null)]
    [InlineData(Price, "1e-9", null)]
    [InlineData(Price, "12345.67", null)]
    [InlineData("{'type':'record','name':'R','fields':[{'name':'p','default':'1','type':" + Price + "}]}", "{}", "{'p':0.49}")]
    [InlineData("{'type':'bytes','logicalType':'big-decimal'}", "'12.50'", null)]
    [InlineData("'float'", "0.10000000149011612", "0.1")]
    [InlineData("'float'", "16777217", null)]
    [InlineData("'float'", "1e39", null)]
    [InlineData("'double'", "1e-999", null)]
    [InlineData("'double'", "9007199254740993", null)]
    [InlineData("{'type':'int','logicalType':'date'}", "'2020-01-01T12:00'", null)]
    [InlineData("{'type':'int','logicalType':'time-millis'}", "1500", "'00:00:01.500'")]
    [InlineData("{'type':'long','logicalType':'timestamp-millis'}", "'2020-01-01T00:00:00.0001Z'", null)]
    [InlineData("{'type':'long','logicalType':'timestamp-millis'}", "'2020-01-01T02:00+02:00'", "'2020-01-01T00:00:00Z'")]
    [InlineData("{'type':'long','logicalType':'timestamp-nanos'}", "-1", "'1969-12-31T23:59:59.999999999Z'")]
    [InlineData("{'type':'long','logicalType':'local-timestamp-micros'}", "1", "'1970-01-01T00:00:00.000001'")]
    [InlineData("{'type':'long','logicalType':'local-timestamp-micros'}", "'2020-01-01T02:00+02:00'", null)]
    [InlineData("{'type':'fixed','name':'D','size':12,'logicalType':'duration'}", "'P2DT1.5S'", "'P0M2DT1.500S'")]
    [InlineData("['int','long']", "{'long':1}", "{'long':1}")]
    [InlineData("['int','long']", "{'int':1}", "1")]
    public void An_Avro_value_is_encoded_exactly_or_rejected(string type, string json, string? shown)
    {
        var schema = Quoted("AVRO", type);
        if (shown is null)
            Assert.Throws<SchemaException>(() => schema.Encode(BytesOf(json), new()));
        else
            Assert.Equal(shown.Replace('\'', '"'), Encoding.UTF8.GetString(schema.Decode(schema.Encode(BytesOf(json), new()), new())));
    }

    [Fact]
    public void Random_Avro_records_keep_their_bytes()
    {
        var random = new Random(1);
        for (var round = 0; round < 2_000; round++)
        {
            var union = Union(random, depth: 0);
            var schema = Quoted("AVRO", union.Type);
            for (var i = 0; i < 10; i++)
                AssertPreserved(schema, union.Next());
        }
    }

    [Fact]
    public void Random_Protobuf_scalars_and_times_keep_their_bytes()
    {
        var random = new Random(1);
        (string Types, byte Tag, Func<byte[]> Next)[] kinds =
        [
            ("int64 uint64 sint64", 8, () => Varint((ulong)Number(random))),
            ("int32 E", 8, () => Varint((ulong)(int)Number(random))),
            ("uint32 sint32", 8, () => Varint((uint)Number(random))),
            ("bool", 8, () => [(byte)random.Next(2)]),
            ("double fixed64 sfixed64", 9, () => BitConverter.GetBytes(Real(random))),
            ("float fixed32 sfixed32", 13, () => BitConverter.GetBytes((float)Real(random))),
            ("string bytes", 10, () => Delimited(Word(random))),
            ("Timestamp Duration", 10, () =>
                Delimited(new Duration { Seconds = Number(random), Nanos = (int)Number(random) }.ToByteArray())
            ),
            ("FieldMask Any StringValue BytesValue", 10, () =>
                Delimited(new BytesValue { Value = ByteString.CopyFrom(Word(random)) }.ToByteArray())
            ),
        ];
        foreach (var (types, tag, next) in kinds)
        {
            foreach (var schema in types.Split(' ').Select(MessageWith))
            {
                for (var i = 0; i < 500; i++)
                    AssertPreserved(schema, [0, tag, .. next()]);
            }
        }
    }

    [Fact]
    public void Well_known_types_have_the_JSON_of_Googles_library()
    {
        IMessage[] values =
        [
            new StringValue { Value = "tea" },
            new BoolValue(),
            new Int64Value { Value = long.MinValue },
            new UInt64Value { Value = 1 },
            new FloatValue { Value = float.NegativeInfinity },
            new BytesValue { Value = ByteString.CopyFrom(255) },
            new Timestamp { Seconds = -1, Nanos = 1 },
            new Duration { Nanos = -500_000_000 },
            FieldMask.FromString("user.display_name,id"),
            Value.ForNull(),
            new ListValue(),
            Struct.Parser.ParseJson("""{"fields":[0,null,"",{"a":false}],"b":{}}"""),
            Any.Pack(new Duration { Seconds = 3 }),
            Any.Pack(
                new Google.Type.Date
                {
                    Year = 1,
                    Month = 2,
                    Day = 3,
                }
            ),
        ];
        var formatter = new JsonFormatter(new(false, TypeRegistry.FromMessages(Duration.Descriptor, Google.Type.Date.Descriptor)));
        Assert.All(values, value =>
        {
            var (schema, json) = (MessageWith(value.Descriptor.Name), $"{{\"x\":{formatter.Format(value)}}}");
            byte[] payload = [0, 10, .. Delimited(value.ToByteArray())];
            Assert.Equal(payload, schema.Encode(BytesOf(json), new()));
            Assert.True(JsonElement.DeepEquals(JsonElement.Parse(json), JsonElement.Parse(schema.Decode(payload, new()))), json);
        });
    }

    private static Schema MessageWith(string type) =>
        Quoted(
            "PROTOBUF",
            "syntax='proto3'; package google.protobuf.test; import 'google/type/date.proto';"
                + string.Concat(
                    "any duration field_mask struct timestamp wrappers".Split(' ').Select(file => $"import 'google/protobuf/{file}.proto';")
                )
                + $"message M {{ optional {type} x=1; }} enum E {{ A=0; B=-1; }}"
        );

    private static void AssertPreserved(Schema schema, byte[] payload)
    {
        var json = schema.Decode(payload, new());
        Assert.True(payload.SequenceEqual(schema.Encode(json, new())), $"{Encoding.UTF8.GetString(json)} of {schema.Text}");
    }

    private static Generator Union(Random random, int depth)
    {
        var branches = Enumerable.Range(0, random.Next(1, 6)).Select(_ => Branch(random, depth)).DistinctBy(one => one.Label).ToList();
        return new("", $"[{string.Join(',', branches.Select(one => one.Type))}]", () =>
        {
            var index = random.Next(branches.Count);
            return [.. Zigzag(index), .. branches[index].Next()];
        });
    }

    private static Generator Branch(Random random, int depth)
    {
        const string Digits = ",'precision':30,'scale':2";
        var (name, kind) = ($"N{random.NextInt64()}", random.Next(depth < 2 ? 15 : 12));
        var inner = kind < 12 ? null : Union(random, depth + 1);
        return kind switch
        {
            0 => Of("null", "none", () => []),
            1 => Of("boolean", "none", () => [(byte)random.Next(2)]),
            2 => Of("int", "none date time-millis", () => Zigzag((int)Number(random))),
            3 => Of("long", "none time-micros timestamp-millis timestamp-micros timestamp-nanos", () => Zigzag(Number(random))),
            4 => Of("long", "local-timestamp-millis local-timestamp-micros local-timestamp-nanos", () => Zigzag(Number(random))),
            5 => Of("float", "none", () => BitConverter.GetBytes((float)Real(random))),
            6 => Of("double", "none", () => BitConverter.GetBytes(Real(random))),
            7 => Of("string", "none uuid", () => Sized(Word(random))),
            8 => Of("bytes", "none decimal big-decimal", () => Sized(Word(random)), Digits),
            9 => Of("bytes", "decimal", () => Sized(new BigInteger(Number(random)).ToByteArray(isBigEndian: true)), Digits),
            10 => Of("fixed", "none decimal duration", () => random.GetItems<byte>([0, 49, 255], 12), $"{Digits},'size':12"),
            11 => Of("enum", "none", () => Zigzag(random.Next(2)), ",'symbols':['A','NaN']"),
            12 => Of("array", "none", () => [4, .. inner!.Next(), .. inner.Next(), 0], $",'items':{inner!.Type}"),
            13 => Of("map", "none", () => [2, .. Sized(Word(random)), .. inner!.Next(), 0], $",'values':{inner!.Type}"),
            _ => Of("record", "none", inner!.Next, $",'fields':[{{'name':'{Pick("a int null base64")}','type':{inner.Type}}}]"),
        };

        string Pick(string words) => random.GetItems(words.Split(' '), 1)[0];

        Generator Of(string type, string logicalTypes, Func<byte[]> next, string more = "") =>
            new(
                type is "fixed" or "enum" or "record" ? name : type,
                $"{{'type':'{type}','name':'{name}','logicalType':'{Pick(logicalTypes)}'{more}}}",
                next
            );
    }

    private static long Number(Random random) => random.NextInt64(long.MinValue, long.MaxValue) >> random.Next(64);

    private static double Real(Random random) =>
        random.GetItems([double.NaN, double.NegativeInfinity, -0.0, 1, 0.1, Math.ScaleB(Number(random), random.Next(-200, 100))], 1)[0];

    private static byte[] Word(Random random) => Encoding.UTF8.GetBytes(random.GetItems(Words, 1)[0]);

    private static byte[] Varint(ulong value) => value < 128 ? [(byte)value] : [(byte)(value | 128), .. Varint(value >> 7)];

    private static byte[] Zigzag(long value) => Varint((ulong)((value << 1) ^ (value >> 63)));

    private static byte[] Sized(byte[] bytes) => [.. Zigzag(bytes.Length), .. bytes];

    private static byte[] Delimited(byte[] bytes) => [.. Varint((ulong)bytes.Length), .. bytes];

    /// <summary>An Avro type, its name as a union branch, and a source of its encoded values.</summary>
    private sealed record Generator(string Label, string Type, Func<byte[]> Next);
}
