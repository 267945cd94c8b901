using System.Text.RegularExpressions;
using LogCluster.Cli.Tests.Support;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>The rules for all commands. It walks their reference, which <see cref="ReferencePageTests"/> keeps equal to the help.</summary>
public sealed partial class CommandTreeTests
{
    /// <summary>The last words of the commands that only read.</summary>
    private const string Readers =
        "list describe analyze moves consume search trace diagnose lag peek rehearse history export show diff pending "
        + "consumers connections links subscriptions find-hanging health console logdirs check dump status verify bundle completion";

    /// <summary>The last words of the commands that create or configure something, and therefore apply immediately.</summary>
    private const string ImmediateVerbs =
        "create add register init bind produce publish alter apply set level password use pause resume start stop now";

    /// <summary>These commands apply immediately, but require <c>--execute</c> to delete data or remove replicas.</summary>
    private static readonly string[] PartlyImmediate =
    [
        "topics alter",
        "topics apply",
        "apply",
        "config alter",
        "amqp policies set",
        "amqp operator-policies set",
    ];

    private static readonly string Reference = File.ReadAllText(Path.Combine(Repository.Root, "docs/reference/logctl.md"));

    private static readonly List<(string Name, string Help)> Commands =
    [
        .. Reference
            .Split("## logctl ")
            .Skip(1)
            .Where(help => !help.Contains("\nCommands:", StringComparison.Ordinal))
            .Select(help => (help.Split('\n')[0], help)),
    ];

    /// <summary>Arguments with which each of these commands would change something.</summary>
    private static readonly (string Name, string Arguments)[] ImmediateChanges =
    [
        ("topics create", "new"),
        ("topics alter", "old --partitions 2 --set retention.ms=1d"),
        ("topics apply", "topics.json"),
        ("apply", "cluster.yaml"),
        ("produce", "old"),
        ("groups pause", "free"),
        ("groups resume", "held"),
        ("queues create", "new"),
        ("queues publish", "workers"),
        ("queues pause", "workers"),
        ("queues resume", "workers"),
        ("exchanges create", "new --bind old"),
        ("exchanges bind", "old.delayed other"),
        ("amqp vhosts set", "new"),
        ("amqp users set", "new --generate"),
        ("amqp permissions set", "app --read new"),
        ("amqp topic-permissions set", "app new"),
        ("amqp exchanges set", "new"),
        ("amqp bindings set", "amq.direct amq.topic --destination-type exchange"),
        ("amqp policies set", "new --pattern new --definition max-length=1"),
        ("amqp operator-policies set", "new --pattern new --definition max-length=1"),
        ("schemas register", "old-value order.avsc"),
        ("schemas level", "--set FULL"),
        ("backup start", "/mnt/backups"),
        ("backup now", ""),
        ("backup stop", ""),
        ("quorum add", "2 3Db5QLSqSZieL3rJBUUegA CONTROLLER://127.0.0.1:1"),
        ("config alter", "topic/old --set segment.ms=1d"),
        ("users create", "new --generate"),
        ("users password", "old --generate"),
        ("users apply", "users.json"),
        ("users keys create", "old"),
        ("quotas set", "user/old --produce 1MB"),
        ("tenants create", "new --generate"),
        ("security init", "secure"),
        ("acls add", "new read topic/secret"),
        ("bench produce", "old"),
        ("context use", "second"),
        ("context set", "third localhost"),
    ];

    /// <summary>Arguments with which each of these commands would change something, given <c>--execute</c>.</summary>
    private static readonly (string Name, string Arguments)[] PreviewedChanges =
    [
        ("topics delete", "old"),
        ("exchanges unbind", "old.delayed old"),
        ("cluster forget", "2"),
        ("acls delete", "old read topic/secret"),
        ("context delete", "first"),
    ];

    private static IEnumerable<(string Name, string Arguments)> AmqpChanges =>
        ImmediateChanges.Where(change => change.Name.StartsWith("amqp ", StringComparison.Ordinal));

    [Fact]
    public void A_short_option_has_one_meaning()
    {
        var meanings = ShortOption()
            .Matches(Reference)
            .ToLookup(match => match.Groups["short"].Value, match => match.Groups["long"].Value, StringComparer.Ordinal);
        Assert.Contains("--partition", meanings["-p"], StringComparer.Ordinal);
        Assert.All(meanings, names => Assert.Single(names.Distinct(StringComparer.Ordinal)));
    }

    [Fact]
    public void Each_command_either_reads_or_has_a_dry_run()
    {
        Assert.All(Commands, command =>
            Assert.NotEqual(Readers.Split(' ').Contains(command.Name.Split(' ')[^1]), Has(command.Help, "--dry-run"))
        );
        Assert.Equal(
            Commands
                .Where(command =>
                    Has(command.Help, "--dry-run") && (!Has(command.Help, "--execute") || PartlyImmediate.Contains(command.Name))
                )
                .Select(command => command.Name)
                .Order(StringComparer.Ordinal),
            ImmediateChanges.Select(change => change.Name).Order(StringComparer.Ordinal)
        );
    }

    [Fact]
    public void Every_change_has_execute_unless_it_only_creates_or_configures()
    {
        Assert.All(Commands.Where(command => Has(command.Help, "--dry-run") && !PartlyImmediate.Contains(command.Name)), command =>
            Assert.NotEqual(CreatesOrConfigures(command.Name), Has(command.Help, "--execute"))
        );

        // Resuming retention deletes records.
        static bool CreatesOrConfigures(string name) =>
            name is not ("restore resume" or "standby start" or "standby stop") && ImmediateVerbs.Split(' ').Contains(name.Split(' ')[^1]);
    }

    [Fact]
    public async Task A_dry_run_shows_a_change_and_does_not_make_it()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"authorizer.class.name={AccessPolicy.ClassName}",
            "super.users=User:ANONYMOUS",
            "schema.registry.listener=127.0.0.1:0"
        );
        using var directory = new TemporaryDirectory();
        directory.Write("topics.json", """[{"name": "new"}, {"name": "old", "partitions": 2, "config": {"retention.ms": "1d"}}]""");
        directory.Write("users.json", """[{"name": "old", "passwordFile": "topics.json"}]""");
        directory.Write("cluster.yaml", "topics: [{name: new}]\nquotas: [{user: old, limits: {producer_byte_rate: 1MB}}]");
        directory.Write("order.avsc", "\"int\"");
        var contexts = directory.Write("contexts", "current=first\ncontext.first=localhost\ncontext.second=localhost\n");
        var logctl = new Logctl(node.Bootstrap).In(directory.Path).With("LOGCLUSTER_CONTEXT", contexts);
        await logctl.LinesAsync("topics create old other");
        await logctl.LinesAsync("exchanges create --for old");
        await logctl.LinesAsync("offsets commit free --offset old:0=0 --execute");
        await logctl.LinesAsync("offsets commit held --offset old:0=0 --execute");
        await logctl.LinesAsync("groups pause held");
        await logctl.LinesAsync("queues create workers --topic old");
        await logctl.LinesAsync("users create old --generate");
        await logctl.LinesAsync("acls add old read topic/secret --execute");
        var before = await StateAsync();
        Assert.Contains(before, line => line.Contains("secret", StringComparison.Ordinal));

        foreach (
            var (name, arguments) in ImmediateChanges
                .Except(AmqpChanges)
                .Concat(PreviewedChanges)
                .Append(("partitions elect-leader", "old"))
        )
        {
            var result = (await logctl.RunAsync($"{name} {arguments} --dry-run", "input")).Failed(0, "Nothing was changed.");
            Assert.True((result.Output + result.Errors).Count('\n') > 1, $"{name} shows no preview");
        }

        foreach (var (name, arguments) in PreviewedChanges)
            (await logctl.RunAsync($"{name} {arguments}")).Failed(0, "Use --execute");
        (await logctl.RunAsync("users delete old --dry-run")).Failed(0, "can no longer authenticate");
        Assert.Equal(before, await StateAsync());

        async Task<string[]> StateAsync() =>
            [
                .. (await logctl.RunAsync($"log dump {node.DataDirectory}/__cluster_metadata-0 --decode -o jsonl")).Lines.Where(line =>
                    ChangeRecord().IsMatch(line)
                ),
                .. await logctl.LinesAsync("consume old"),
                .. Directory.GetFileSystemEntries(directory.Path).Order(StringComparer.Ordinal),
                await File.ReadAllTextAsync(contexts),
            ];
    }

    [Fact]
    public async Task A_dry_run_changes_no_AMQP_resource()
    {
        await using var node = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=secret");
        var logctl = new Logctl(node.Nodes[0].Bootstrap).With("LOGCLUSTER_USER", "app").With("LOGCLUSTER_PASSWORD", "secret");
        foreach (var (name, arguments) in AmqpChanges)
        {
            var list = name.Replace(" set", " list", StringComparison.Ordinal);
            var before = await logctl.LinesAsync(list);
            (await logctl.RunAsync($"{name} {arguments} --dry-run")).Failed(0, "Nothing was changed.");
            Assert.Equal(before, await logctl.LinesAsync(list));
        }
    }

    private static bool Has(string help, string option) => help.Contains($"\n  {option} ", StringComparison.Ordinal);

    [GeneratedRegex(@"(?<short>-\w), (?<long>--[\w-]+)", RegexOptions.ExplicitCapture)]
    private static partial Regex ShortOption();

    /// <summary>The metadata records that a node does not write by itself.</summary>
    [GeneratedRegex("(Topic|Partition|Config|Credential|Quota|Entry)_?Record", RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase)]
    private static partial Regex ChangeRecord();
}
