using System.Text.RegularExpressions;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Documents;

/// <summary>
/// The machines that a page names, as processes on loopback. A name has the role and the id: node1, controller2, broker3. The first three
/// are the controllers. A name without a number is a cluster of its own. It plays the parts of ssh, systemctl, dpkg, and of exec in docker,
/// and runs all other commands. Disposing kills the nodes.
/// </summary>
/// <param name="pageSettings">Additional settings for each node. The path /mnt/bucket stands for a shared temporary directory.</param>
internal sealed partial class PageCluster(string[] hosts, string[] pageSettings) : IDisposable
{
    public const string LoneHost = "localhost";

    private readonly TemporaryDirectory _directory = new();
    private readonly Dictionary<string, string> _addresses = new(StringComparer.Ordinal);
    private readonly Dictionary<string, NodeProcess> _running = new(StringComparer.Ordinal);
    private bool _wasKafka;

    /// <summary>The nodes of the cluster to which the commands go.</summary>
    public string[] Members => IsAlone(hosts[0]) ? hosts[..1] : [.. hosts.Where(host => !IsAlone(host))];

    private IEnumerable<string> Brokers => Members.Where(host => RolesOf(host) != "controller");

    /// <param name="service">logcluster or kafka.</param>
    public async Task StartAsync(string service)
    {
        _wasKafka = service == "kafka";
        foreach (var host in _wasKafka ? hosts : [])
            await KafkaTools.Run("storage", "format", "-t", BrokerCluster.ClusterId, "-c", Configure(host)).RunAsync();
        await Task.WhenAll(hosts.Select(host => StartAsync(host, service)));
        var complete = $"controllers +ok +{Math.Min(Members.Length, 3)} .*\nbrokers +ok +{Brokers.Count()} ";
        await Wait.ForAsync(
            () => RunAsync("logctl health"),
            printed => Regex.IsMatch(printed, complete, RegexOptions.None, Wait.DefaultTimeout)
        );
    }

    /// <summary>Returns stdout and stderr, with the addresses of the page.</summary>
    public async Task<string> RunAsync(string line)
    {
        switch (line.Split(" # ")[0].Trim().Split(' '))
        {
            case ["ssh", var host, "sudo", "systemctl", "start" or "enable", .., var service]:
                await StartAsync(host, service);
                return "";
            case ["ssh", var host, "sudo", "systemctl", "stop" or "disable", ..]:
                await StopAsync(host);
                return "";
            case ["ssh", var host, "sudo", "systemctl", "kill", ..]:
                await StopAsync(host, Signals.Kill);
                return "";
            case ["ssh", var host, "sudo", "dpkg", ..]:
                await StopAsync(host);
                await StartAsync(host, "logcluster");
                return "";
            case ["docker", "exec", _, .. var words]:
                return await RunInShellAsync(string.Join(' ', words));
            case [var script, .. var words] when script.StartsWith("kafka-", StringComparison.Ordinal):
                var result = await KafkaTools.Run(script["kafka-".Length..^".sh".Length], [.. words.Select(OnLoopback)]).TryAsync();
                return result.Output + result.Errors;
            default:
                return await RunInShellAsync(line);
        }
    }

    private async Task<string> RunInShellAsync(string line)
    {
        var shell = new Logctl(OnLoopback(string.Join(',', Brokers.Select(host => $"{host}:9092"))))
            .With("PATH", $"{Path.GetDirectoryName(Executables.Server)}:{Environment.GetEnvironmentVariable("PATH")}")
            .With("no_proxy", "*")
            .In(Path.Combine(_directory.Path, Brokers.First()));
        // The disk of a developer may be nearly full.
        var typed = line.Replace("logctl health", "logctl health --disk-full 100", StringComparison.Ordinal);
        typed = AmqpTool().Replace(typed, $"$0 --url amqp://{hosts[0]}:5672");
        typed = OnLoopback(MigrationSide().Replace(typed, "${option} amqp://guest:guest@${host}:5672 ${option}-api http://${host}:15672"));
        var printed = Notice().Replace((await shell.RunInShellAsync($"exec 2>&1; {typed}")).Output, "");
        printed = _addresses.Aggregate(printed, (text, address) => text.Replace(address.Value, address.Key, StringComparison.Ordinal));
        return printed is "" or [.., '\n'] ? printed : $"{printed}\n";
    }

    private async Task StartAsync(string host, string service)
    {
        var file = Configure(host);
        _running.Add(host, new(service == "kafka" ? KafkaTools.NodeCommand("server", file) : [Executables.Server, file]));
        await _running[host].ReadyAsync();
    }

    private async Task StopAsync(string host, int signal = Signals.Terminate)
    {
        using var node = _running[host];
        _running.Remove(host);
        await node.StopAsync(signal);
    }

    private string Configure(string host)
    {
        var folder = Directory.CreateDirectory(Path.Combine(_directory.Path, host)).FullName;
        var bucket = Directory.CreateDirectory(Path.Combine(_directory.Path, "bucket")).FullName;
        var settings = (IsAlone(host) ? LoneSettingsOf(host) : ClusterSettingsOf(host)).Concat(
            pageSettings.Select(setting => setting.Replace("/mnt/bucket", bucket, StringComparison.Ordinal))
        );
        return _directory.Write($"{host}/server.properties", $"log.dirs={folder}/data\n{OnLoopback(string.Join('\n', settings))}\n");
    }

    private static bool IsAlone(string host) => !char.IsDigit(host[^1]);

    private static string[] LoneSettingsOf(string host) =>
        [
            $"listeners=PLAINTEXT://{host}:9092",
            $"amqp.listeners=PLAINTEXT://{host}:5672",
            $"amqp.management.listener={host}:15672",
            $"logcluster.http.listener={host}:9464",
        ];

    private IEnumerable<string> ClusterSettingsOf(string host)
    {
        var listeners = RolesOf(host)
            .Split(',')
            .Select(role => role == "broker" ? $"PLAINTEXT://{host}:9092" : $"CONTROLLER://{host}:9093");
        yield return $"node.id={host[^1]}";
        yield return $"process.roles={RolesOf(host)}";
        yield return $"listeners={string.Join(',', listeners)}";
        yield return "controller.listener.names=CONTROLLER";
        yield return "default.replication.factor=3";
        yield return "min.insync.replicas=2";
        yield return "offsets.topic.num.partitions=3";
        if (_wasKafka)
        {
            yield return $"controller.quorum.voters={string.Join(',', hosts[..3].Select(voter => $"{voter[^1]}@{voter}:9093"))}";
            // Six JVMs that start on a busy machine need more than the default minute.
            yield return "initial.broker.registration.timeout.ms=300000";
            yield break;
        }

        yield return $"controller.quorum.bootstrap.servers={string.Join(',', hosts[..3].Select(voter => $"{voter}:9093"))}";
        yield return $"controller.quorum.auto.join.enable={(RolesOf(host) == "broker" ? "false" : "true")}";
    }

    private static string RolesOf(string host) => host[..^1] is "broker" or "controller" ? host[..^1] : "broker,controller";

    private string OnLoopback(string text) =>
        Address().Replace(text, address => _addresses.GetValueOrDefault(address.Value) ?? Reserve(address.Value));

    private string Reserve(string address) => _addresses[address] = $"127.0.0.1:{Ports.Free()}";

    public void Dispose()
    {
        foreach (var node in _running.Values)
            node.Dispose();
        _directory.Dispose();
    }

    [GeneratedRegex(@"\b[a-z]+\d?:\d{4,5}\b")]
    private static partial Regex Address();

    [GeneratedRegex("^amqp-[a-z-]+")]
    private static partial Regex AmqpTool();

    [GeneratedRegex("(?<option>--from|--to) amqp://[^@ ]+@(?<host>[a-z]+)")]
    private static partial Regex MigrationSide();

    /// <summary>The lines that appear only if a command takes long.</summary>
    [GeneratedRegex(@"^(Waiting (for|until) |Moved \d+ of ).*\n", RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Notice();
}
