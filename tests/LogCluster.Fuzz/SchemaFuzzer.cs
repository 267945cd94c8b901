using System.Text;
using System.Text.RegularExpressions;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaFormats.Protobuf;

namespace LogCluster.Fuzz;

/// <summary>
/// Damages schemas of all three formats, descriptors, and their values. Only a refusal may escape. A schema that is accepted must print as
/// a text that parses to the same text, and must read its own data.
/// </summary>
internal sealed partial class SchemaFuzzer(Func<byte[], Random, byte[]> mutate)
{
    /// <summary>A run costs about as much as so many frames for the decoder.</summary>
    public const int SeedsPerRun = 512;

    private const int Steps = 3_000_000;

    private readonly (string Format, string Text, string Value)[] _samples =
    [
        (
            "AVRO",
            """
            {"type":"record","name":"a.R","aliases":["Q"],"fields":[{"name":"next","type":["null","R"],"default":null},
            {"name":"e","type":{"type":"enum","name":"E","namespace":"b","symbols":["X","Y"],"default":"X"}},
            {"name":"m","type":{"type":"map","values":{"type":"array","items":["double","string","boolean"]}},"default":{}},
            {"name":"d","type":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","scale":2}},
            {"name":"t","type":{"type":"long","logicalType":"timestamp-micros"},"default":0}]}
            """,
            """{"next":{"e":"X","d":-1},"e":"Y","m":{"k":[1.5,"s",true]},"d":2.25,"t":"2020-01-01T00:00:00Z"}"""
        ),
        (
            "JSON",
            """
            {"$schema":"https://json-schema.org/draft/2020-12/schema","$id":"urn:a","type":["object","null"],"required":["s"],
            "properties":{"s":{"pattern":"^[a-z]{1,9}$","maxLength":5},"next":{"$ref":"#"},"l":{"$ref":"#/$defs/l"}},
            "patternProperties":{"^n.$":{"oneOf":[{"multipleOf":0.5,"minimum":0},{"enum":[-1,{}]}]}},"unevaluatedProperties":false,
            "$defs":{"l":{"prefixItems":[true],"contains":{"const":2},"uniqueItems":true,"if":{"not":{}},"else":{"allOf":[{}]}}}}
            """,
            """{"s":"abc","next":{"s":"d"},"l":[1,2],"n1":1.5}"""
        ),
        (
            "PROTOBUF",
            File.ReadAllText(Path.Combine(Repository.Clients, "order.proto")),
            """{"lines_by_item":{"a":{"n":-1}},"parent":{"card":"AA=="},"states":["LOST"],"at":"2020-01-01T00:00:00Z"}"""
        ),
        (
            "PROTOBUF",
            File.ReadAllText(Path.Combine(Repository.Clients, "legacy.proto")),
            """{"name":"a","limit":1.5,"part":[{"size":1}],"[Legacy.flag]":true}"""
        ),
    ];

    /// <summary>Describes a defect; null without one.</summary>
    public string? Run(Random random)
    {
        var (format, text, value) = _samples[random.Next(_samples.Length)];
        var original = Parse(format, text);
        var payload = original.Encode(Encoding.UTF8.GetBytes(value), new());
        text =
            original is ProtobufSchema file && random.Next(2) == 0
                ? Convert.ToBase64String(mutate(Convert.FromBase64String(file.Serialized), random))
                : Damage(text, random);
        try
        {
            var schema = original;
            MayRefuse(() => schema = Parse(format, text));
            MayRefuse(() => schema.Validate(payload, new(Steps)));
            MayRefuse(() => schema.Decode(mutate(payload, random), new(Steps)));
            MayRefuse(() => schema.Encode(Encoding.UTF8.GetBytes(Damage(value, random)), new(Steps)));
            MayRefuse(() => schema.ConflictsReading(original, new(Steps)));
            MayRefuse(() => original.ConflictsReading(schema, new(Steps)));
            var again = Parse(format, schema.Text);
            return again.Text == schema.Text && again.ConflictsReading(schema, new()) is []
                ? null
                : $"its printed form means something else: {text}";
        }
        catch (Exception escaped)
        {
            return $"{escaped}\n{text}";
        }
    }

    private static Schema Parse(string format, string text) => new SchemaSource(format, text, []).Parse(_ => null, new(), isNew: true);

    private static void MayRefuse(Action work)
    {
        try
        {
            work();
        }
        catch (SchemaException)
        {
            // Most damaged inputs end here.
        }
    }

    /// <summary>Exchanged words often leave the syntax intact, and so reach the code behind it.</summary>
    private string Damage(string text, Random random)
    {
        if (random.Next(4) == 0)
            return Encoding.UTF8.GetString(mutate(Encoding.UTF8.GetBytes(text), random));
        string[] words = [.. Word().Matches(text).Select(word => word.Value), "", "0", "-1", "2147483647", "1e999", "\\ud800"];
        return Word().Replace(text, word => random.Next(words.Length) < 2 ? words[random.Next(words.Length)] : word.Value);
    }

    [GeneratedRegex(@"[\w$#]+")]
    private static partial Regex Word();
}
