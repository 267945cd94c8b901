using System.Text;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using LogCluster.Harness.Processes;
using LogCluster.SchemaFormats.Common;
using LogCluster.SchemaFormats.Protobuf;

namespace LogCluster.SchemaFormats.Tests;

/// <summary>Other implementations judge our parsers, codecs and checks. All generators have fixed seeds.</summary>
[Trait("Category", "Slow")]
public sealed class OtherLibrariesTests
{
    [Fact]
    public async Task Ten_thousand_pairs_of_Avro_are_judged_as_by_Apache_Avro_and_the_compatible_ones_are_read()
    {
        var pairs = await PairsAsync("AVRO", "10000 | node avro-reads.cjs");
        Assert.Empty(pairs.Where(pair => pair.IsCompatible != pair.Json.GetProperty("reads").GetBoolean()).Select(pair => $"{pair.Json}"));
        foreach (var (json, writer, _) in pairs.Where(pair => pair.IsCompatible))
        {
            var decoded = writer.Decode(json.GetProperty("data").GetBytesFromBase64(), new());
            Assert.True(
                JsonElement.DeepEquals(JsonElement.Parse(decoded), JsonElement.Parse(writer.Decode(writer.Encode(decoded, new()), new()))),
                $"{json}"
            );
        }
    }

    [Fact]
    public async Task Python_accepts_the_values_of_compatible_JSON_schemas_and_validates_as_we_do()
    {
        foreach (var (json, writer, _) in await PairsAsync("JSON", "1000"))
            Assert.Equal(
                json.GetProperty("valid").EnumerateArray().Select(one => one.GetBoolean()),
                json.GetProperty("values").EnumerateArray().Select(value => IsValid(writer, value))
            );
    }

    [Fact]
    public async Task Google_reads_the_messages_of_compatible_Protobuf_schemas_and_writes_the_same_bytes()
    {
        foreach (var (json, writer, _) in await PairsAsync("PROTOBUF", "1000"))
        {
            var data = json.GetProperty("data").GetBytesFromBase64();
            Assert.Equal(data, writer.Encode(writer.Decode(data, new()), new()));
        }
    }

    [Theory]
    [InlineData("draft4")]
    [InlineData("draft6")]
    [InlineData("draft7")]
    public void The_official_suite_of_JSON_Schema_passes_where_it_fetches_nothing(string draft)
    {
        var cases = (
            from file in Directory.GetFiles($"/usr/share/json-schema-test-suite/tests/{draft}")
            where !file.EndsWith("refRemote.json", StringComparison.Ordinal)
            from suite in JsonElement.Parse(File.ReadAllText(file)).EnumerateArray()
            let text = suite.GetProperty("schema").GetRawText()
            where !text.Contains("json-schema.org")
            from test in suite.GetProperty("tests").EnumerateArray()
            select (text, test)
        ).ToList();
        Assert.True(cases.Count > 250);
        Assert.All(cases, one =>
            Assert.Equal(
                one.test.GetProperty("valid").GetBoolean(),
                IsValid(FormatTests.Parse("JSON", one.text), one.test.GetProperty("data"))
            )
        );
    }

    [Fact]
    public async Task Real_files_become_the_descriptors_of_protoc_and_those_become_the_same_text()
    {
        string[] files =
        [
            .. Directory.GetFiles("/usr/include/google/protobuf", "*.proto"),
            .. Directory.GetFiles(Repository.Clients, "*.proto"),
        ];
        Assert.True(files.Length > 12);
        foreach (var file in files)
        {
            var set = await new Tool(
                "sh",
                "-c",
                "protoc -I/usr/include -I\"$0\" -o/dev/stdout \"$1\" | base64",
                Repository.Clients,
                file
            ).OutputAsync();
            var expected = FileDescriptorSet.Parser.ParseFrom(Convert.FromBase64String(set)).File.Single();
            var parsed = (ProtobufSchema)FormatTests.Parse("PROTOBUF", await File.ReadAllTextAsync(file));
            var printed = (ProtobufSchema)FormatTests.Parse("PROTOBUF", expected.ToByteString().ToBase64());
            expected.Name = "default";
            Assert.Equal(parsed.Text, printed.Text);
            Assert.All([parsed, printed], ours =>
                Assert.Equal($"{expected}", $"{FileDescriptorProto.Parser.ParseFrom(Convert.FromBase64String(ours.Serialized))}")
            );
        }
    }

    [Fact]
    public async Task Generated_proto_files_get_the_verdict_of_protoc()
    {
        const int Count = 1_500;
        var lines = await new Tool("/usr/bin/python3", Path.Combine(Repository.Clients, "proto-verdicts.py"), $"{Count}").OutputAsync();
        var (validCount, wrong) = (0, new List<string>());
        foreach (var json in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => JsonElement.Parse(line)))
        {
            var (text, error) = ($"{json.GetProperty("text")}", json.GetProperty("error").GetString());
            var imports = json.GetProperty("imports").Members().ToDictionary(one => one.Key, one => $"{one.Value}");
            var ours = Record.Exception(() => ParseWith(imports, "PROTOBUF", text));
            validCount += error is null ? 1 : 0;
            if (error is null ? ours is not null : ours is not SchemaException)
                wrong.Add($"{error}{ours?.Message} {text}".ReplaceLineEndings(" "));
        }

        Assert.True(wrong is [], string.Join('\n', wrong));
        Assert.InRange(100 * validCount / Count, 25, 75);
    }

    /// <summary>Omits only the cases that need a metaschema: we neither bundle the official ones nor read <c>$vocabulary</c>.</summary>
    [RecentSuiteTheory]
    [InlineData("draft2019-09")]
    [InlineData("draft2020-12")]
    public void The_official_suite_of_JSON_Schema_passes_for_recent_drafts(string draft)
    {
        var root = RecentSuiteTheoryAttribute.Root;
        var remotes = Directory
            .GetFiles($"{root}/remotes/{draft}", "*.json", SearchOption.AllDirectories)
            .ToDictionary(file => $"http://localhost:1234/{Path.GetRelativePath($"{root}/remotes", file)}", File.ReadAllText);
        var results = (
            from file in Directory.GetFiles($"{root}/tests/{draft}")
            from suite in JsonElement.Parse(File.ReadAllText(file)).EnumerateArray()
            let json = suite.GetProperty("schema")
            where Path.GetFileName(file) != "vocabulary.json" && !$"{json.Find("$ref")}".Contains("json-schema.org")
            let schema = ParseWith(remotes, "JSON", json.GetRawText())
            from test in suite.GetProperty("tests").EnumerateArray()
            select test.GetProperty("valid").GetBoolean() == IsValid(schema, test.GetProperty("data"))
                ? ""
                : $"{suite.GetProperty("description")}: {test.GetProperty("description")}\n"
        ).ToList();
        Assert.True(results.Count > 1_000 && results.TrueForAll(string.IsNullOrEmpty), string.Concat(results));
    }

    private static Schema ParseWith(Dictionary<string, string> imports, string format, string text) =>
        new SchemaSource(format, text, [.. imports.Keys.Select(name => new SchemaReference(name, name, 1))]).Parse(
            reference => new(format, imports[reference.Name], []),
            new(),
            isNew: true
        );

    private static bool IsValid(Schema schema, JsonElement value) =>
        Record.Exception(() => schema.Validate(Encoding.UTF8.GetBytes(value.GetRawText()), new())) is null;

    /// <summary>Also asserts that the other library reads whatever we call compatible, and that both verdicts are common.</summary>
    private static async Task<List<(JsonElement Json, Schema Writer, bool IsCompatible)>> PairsAsync(string format, string rest)
    {
        var lines = await new Tool(
            "bash",
            "-o",
            "pipefail",
            "-c",
            $"cd \"$0\" && /usr/bin/python3 schema-pairs.py {format.ToLowerInvariant()} {rest}",
            Repository.Clients
        ).OutputAsync();
        var pairs = (
            from line in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            let json = JsonElement.Parse(line)
            let writer = FormatTests.Parse(format, $"{json.GetProperty("writer")}")
            select (
                json,
                writer,
                IsCompatible: FormatTests.Parse(format, $"{json.GetProperty("reader")}").ConflictsReading(writer, new()) is []
            )
        ).ToList();
        Assert.All(pairs.Where(pair => pair.IsCompatible), pair => Assert.True(pair.json.GetProperty("reads").GetBoolean()));
        Assert.InRange(100 * pairs.Count(pair => pair.IsCompatible) / pairs.Count, 10, 90);
        return pairs;
    }
}

/// <summary>Skips a theory unless a JSON-Schema-Test-Suite with draft 2020-12 is installed. Debian 12's package ends at draft 7.</summary>
public sealed class RecentSuiteTheoryAttribute : TheoryAttribute
{
    public RecentSuiteTheoryAttribute() =>
        Skip = Directory.Exists($"{Root}/tests/draft2020-12") ? null : "Set JSON_SCHEMA_TEST_SUITE; see tests/README.md.";

    public static string Root => Environment.GetEnvironmentVariable("JSON_SCHEMA_TEST_SUITE") ?? "/usr/share/json-schema-test-suite";
}
