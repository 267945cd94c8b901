using System.Text.Json;
using LogCluster.Golden;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Metadata.Tests.Configuration;

/// <summary>Compares the table of keys with Kafka 4.4.0's.</summary>
public sealed class KafkaTablesTests
{
    /// <summary>The keys in the table "Defaults that differ" of the Differences page, which gives a reason for each.</summary>
    private static readonly string[] OwnDefaults =
    [
        .. File.ReadLines(Path.Combine(GoldenFiles.RepositoryRoot(), "docs/reference/differences.md"))
            .SkipWhile(line => line != "## Defaults that differ")
            .Skip(1)
            .TakeWhile(line => !line.StartsWith('#'))
            .Where(line => line.StartsWith("| `", StringComparison.Ordinal))
            .Select(line => line.Split('`')[1]),
    ];

    [Fact]
    public void Every_default_that_is_listed_as_different_belongs_to_a_key()
    {
        Assert.NotEmpty(OwnDefaults);
        Assert.All(OwnDefaults, key =>
            Assert.NotNull(ConfigTable.Find(ConfigScope.Broker, key) ?? ConfigTable.Find(ConfigScope.Group, key))
        );
    }

    [KafkaTablesFact]
    public void Every_key_has_the_type_rule_default_and_synonyms_of_kafka()
    {
        foreach (var (scope, file) in new[] { (ConfigScope.Broker, "broker"), (ConfigScope.Topic, "topic"), (ConfigScope.Group, "group") })
        {
            var lines = File.ReadAllLines(Path.Combine(KafkaTablesFactAttribute.Directory, $"{file}.jsonl"));
            Assert.NotEmpty(lines);
            foreach (var line in lines)
            {
                using var kafka = JsonDocument.Parse(line);
                var name = Text(kafka, "name")!;
                var own = ConfigTable.Find(scope, name);
                Assert.True(own is not null, $"{name} is missing");
                Assert.Equal((name, Text(kafka, "type")), (own.Name, own.Type.ToString().ToUpperInvariant()));
                Assert.Equal((name, Text(kafka, "valid") ?? ""), (own.Name, own.ValidText));
                if (!OwnDefaults.Contains(name))
                    Assert.Equal((name, Text(kafka, "default")), (own.Name, own.Default));
                if (scope == ConfigScope.Topic && kafka.RootElement.TryGetProperty("synonyms", out var synonyms))
                    Assert.Equal(synonyms.EnumerateArray().Select(synonym => synonym.GetString()!), own.Synonyms);
            }
        }
    }

    [KafkaTablesFact]
    public void Exactly_the_topic_keys_that_kafka_describes_travel_with_a_mirror()
    {
        var ofKafka = File.ReadLines(Path.Combine(KafkaTablesFactAttribute.Directory, "topic.jsonl"))
            .Select(line =>
            {
                using var kafka = JsonDocument.Parse(line);
                return Text(kafka, "name")!;
            })
            .ToHashSet(StringComparer.Ordinal);
        // A target of Kafka 4.3 would refuse these.
        ofKafka.ExceptWith([
            "errors.deadletterqueue.group.enable",
            "max.decompressed.message.bytes",
            "remote.copy.lag.bytes",
            "remote.copy.lag.ms",
        ]);
        Assert.All(new TopicConfigs(NodeConfig.Defaults, TopicConfigs.NoOverrides).Described, definition =>
            Assert.Equal(!ofKafka.Contains(definition.Name), PortableTopicKeys.IsReadOnly(definition.Name))
        );
    }

    private static string? Text(JsonDocument line, string name) =>
        line.RootElement.TryGetProperty(name, out var value) ? value.GetString() : null;
}

/// <summary>A test that needs Kafka's configuration tables. It is skipped where they are missing.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class KafkaTablesFactAttribute : FactAttribute
{
    public KafkaTablesFactAttribute()
    {
        if (!System.IO.Directory.Exists(Directory))
            Skip = "TABLES_OF_KAFKA names no directory.";
    }

    /// <summary>Has broker.jsonl, topic.jsonl and group.jsonl, with a line for each key: name, type, valid, default and synonyms.</summary>
    public static string Directory { get; } = Environment.GetEnvironmentVariable("TABLES_OF_KAFKA") ?? "";
}
