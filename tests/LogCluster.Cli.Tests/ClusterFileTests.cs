using LogCluster.Admin.Connections;
using LogCluster.Admin.DesiredState;
using LogCluster.Wording.ClusterFiles;

namespace LogCluster.Cli.Tests;

/// <summary>The syntax of a cluster file, its errors and its JSON Schema, without a cluster.</summary>
public sealed class ClusterFileTests
{
    /// <summary>Its name selects it for <c>make docs</c>.</summary>
    public sealed class SchemaReferencePageTests
    {
        [Fact]
        public async Task The_shipped_JSON_Schema_is_that_of_the_reader()
        {
            var path = Path.Combine(Repository.Root, "docs/operate/cluster.schema.json");
            if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") == "1")
                await File.WriteAllTextAsync(path, ClusterFileReader.JsonSchema);
            Assert.Equal(await File.ReadAllTextAsync(path), ClusterFileReader.JsonSchema);
        }
    }

    [Theory]
    [InlineData("", "line 1, at $: The file must contain at least one of the sections")]
    [InlineData("- name: a", "line 1, at $: The file must contain at least one of the sections")]
    [InlineData("topic: []", "line 1, at $.topic: The field is unknown. Did you mean topics?")]
    [InlineData("topics:\n  - name: a\n    partition: 2", "line 3, at $.topics[0].partition: The field is unknown")]
    [InlineData("topics:\n  - name: a\n    partitions: 010", "line 3, at $.topics[0].partitions: The value must be a whole number")]
    [InlineData("topics:\n  - name: a\n    replicas: 40000", "line 3, at $.topics[0].replicas: The value must be a whole number")]
    [InlineData("topics:\n  - partitions: 2", "line 2, at $.topics[0]: The field name is required")]
    [InlineData("topics:\n  - name: a\n  - name: a", "line 3, at $.topics[1]: The file lists this resource twice, first on line 2")]
    [InlineData("topics: []\ntopics: []", "line 2, at $.topics: The field is repeated")]
    [InlineData("topics: []\n---\nusers: []", "line 3: The file contains a second YAML document")]
    [InlineData("topics:\n\t- name: a", "found invalid tab as indentation")]
    [InlineData(
        "topics:\n  - name: \"a\n\n",
        "line 2: While scanning a quoted scalar, found unexpected end of stream. Check the text up to"
    )]
    [InlineData("topics: [{name: a}\nusers: []", "line ")]
    [InlineData("topics: []\n\0users: []", "line 2: The file contains a NUL character")]
    [InlineData("users: [{name: a, password: secret}]", "at $.users[0].password: The field is unknown")]
    [InlineData("users: [{name: a, passwordEnv: A, passwordFile: a}]", "at $.users[0]: Use either passwordFile or passwordEnv")]
    [InlineData("users: [{name: !secret a}]", "YAML tags are not supported")]
    [InlineData("users: [{name: 'User:a'}]", "Omit the User: prefix")]
    [InlineData("users: [{name: a, acls: [{resource: topic/t, operations: [reed]}]}]", ".operations[0]: reed is not a known operation")]
    [InlineData("users: [{name: a, acls: [{resource: t, operations: [read]}]}]", "at $.users[0].acls[0]: t is not a resource")]
    [InlineData("users: [{name: a, acls: [{resource: cluster, operations: [all], deny: yes}]}]", ".deny: The value must be true or false")]
    [InlineData("quotas: [{user: a, ip: '::1', limits: {}}]", "A quota requires a user, a clientId, both, or an ip")]
    [InlineData("quotas: [{user: a, limits: {producer_byte_rate: 0}}]", ".producer_byte_rate: The value must be a number above 0")]
    [InlineData("queues: [{name: a}, {name: a, vhost: /}]", "at $.queues[1]: The file lists this resource twice")]
    [InlineData("queues: [*a]", "The anchor &a is not defined")]
    public void An_error_names_the_line_and_the_field(string yaml, string reason) =>
        Assert.Contains(
            reason,
            Assert.Throws<AdminException>(() => ClusterFileReader.Parse(yaml, "c.yaml")).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void Nested_aliases_and_deep_nesting_are_rejected()
    {
        var levels = Enumerable.Range(1, 30).Select(level => $"a{level}: &a{level} [*a{level - 1}, *a{level - 1}]\n");
        An_error_names_the_line_and_the_field($"a0: &a0 [x]\n{string.Concat(levels)}", "Aliases expand to more than");
        An_error_names_the_line_and_the_field(string.Concat(Enumerable.Repeat("- ", 100_000)), "nested more than 32 levels");
    }

    [Fact]
    public void Anchors_units_and_lists_are_expanded_and_names_stay_text()
    {
        const string Yaml = """
            ---
            topics:
              - name: 007
                config: &usual {retention.ms: 1d, retention.bytes: 1GB, cleanup.policy: [compact, delete]}
              - name: no
                config:
                  <<: *usual
                  retention.ms: 5
            groups:
            """;
        var state = ClusterFileReader.Parse(Yaml.ReplaceLineEndings("\r\n"), "c.yaml");
        Assert.Equal(
            ["007: compact,delete 1000000000 86400000", "no: compact,delete 1000000000 5"],
            state.Topics!.Select(topic => $"{topic.Name}: {string.Join(' ', topic.Config.Values)}")
        );
        Assert.Empty(state.Groups!);
        Assert.Null(state.Users);
    }

    [Fact]
    public void Any_text_returns_from_YAML_and_JSON()
    {
        string[] parts =
        [
            "a",
            "1",
            "0",
            ".",
            " ",
            "\n",
            "\r",
            "\t",
            "#",
            ":",
            "-",
            "*",
            "&",
            "'",
            "\"",
            "\\",
            "é",
            "😀",
            "\u0085",
            "\u2028",
        ];
        string[] words = ["null", "~", "true", "No", "<<", "---", "1e3", "\0", "\e", "\uFEFF", "[", ",", "7 days", new('x', 200)];
        var random = new Random(146);
        for (var run = 0; run < 3_000; run++)
        {
            var text = string.Concat(random.GetItems([.. parts, .. words], random.Next(1, 5)));
            var state = new ClusterState { Groups = [new(text, new(StringComparer.Ordinal) { [text] = text })] };
            foreach (var (file, name) in new[] { (ClusterFileWriter.ToYaml(state), "c.yaml"), (ClusterFileWriter.ToJson(state), "c.json") })
            {
                var group = Assert.Single(ClusterFileReader.Parse(file, name).Groups!);
                Assert.Equal((text, KeyValuePair.Create(text, text)), (group.Name, group.Config.Single()));
            }
        }
    }

    [Fact]
    public void A_damaged_file_is_read_or_rejected_with_its_line()
    {
        const string Yaml =
            "topics:\n  - &t {name: \"a\\u0041\", config: {b: [1, 'c']}}\nqueues:\n  - name: |\n      q\n    arguments: *t\n";
        var (random, rejected) = (new Random(146), 0);
        for (var run = 0; run < 5_000; run++)
        {
            var text = Yaml.ToCharArray();
            for (var edits = random.Next(1, 4); edits > 0; edits--)
                text[random.Next(text.Length)] = random.GetItems<char>("[]{}:,-?&*!|>'\"%@\\# \n\t0U", 1)[0];
            if (Record.Exception(() => ClusterFileReader.Parse(new(text), "c.yaml")) is not { } error)
                continue;
            Assert.True(
                error is AdminException && error.Message.StartsWith("c.yaml, line ", StringComparison.Ordinal),
                $"{new string(text)}{error}"
            );
            rejected++;
        }

        Assert.InRange(rejected, 2_000, 4_999);
    }
}
