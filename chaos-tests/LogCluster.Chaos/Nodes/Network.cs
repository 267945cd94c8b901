using System.Diagnostics;

namespace LogCluster.Chaos.Nodes;

/// <summary>
/// A network with a namespace for each node, joined by a bridge. The clients are in the namespace of this process. Without the permission
/// to create namespaces all nodes share the loopback device, and the network cannot be disturbed. The kernel removes it when this process
/// ends. Not thread-safe.
/// </summary>
internal sealed class Network
{
    /// <summary>The number that stands for all clients.</summary>
    public const int Clients = 254;

    private const string Rules = "chaos";

    private readonly int[] _nodes;
    private readonly List<Process> _detours = [];

    private Network(int[] nodes) => _nodes = nodes;

    /// <summary>True if chaos-tests/run gave this process namespaces of its own.</summary>
    public static bool IsIsolated { get; } = Environment.GetEnvironmentVariable("CHAOS_ISOLATED") == "yes";

    public static async Task<Network> CreateAsync(int nodes)
    {
        var network = new Network([.. Enumerable.Range(1, nodes)]);
        if (!IsIsolated)
            return network;
        // After a cut ends, connections continue within a second. Older kernels lack the setting, and there it takes longer.
        const string QuickRetries = "sysctl -qw net.ipv4.tcp_rto_max_ms=1000 2>/dev/null || true";
        await ShellAsync(
            $"ip link set lo up; ip link add bridge0 type bridge; ip addr add {AddressOf(Clients)}/24 dev bridge0; "
                + $"ip link set bridge0 up; {QuickRetries}"
        );
        foreach (var node in network._nodes)
        {
            await ShellAsync(
                $"""
                ip netns add node{node}
                ip link add {LinkTo(node)} type veth peer name eth0 netns node{node}
                ip link set {LinkTo(node)} master bridge0 up
                ip -n node{node} addr add {AddressOf(node)}/24 dev eth0
                ip -n node{node} link set eth0 up
                ip -n node{node} link set lo up
                ip netns exec node{node} sh -c '{QuickRetries}'
                """
            );
        }

        foreach (var place in network.Places)
            await ShellAsync(
                $"{Within(place)} nft 'add table ip {Rules}; add chain ip {Rules} input {{ type filter hook input priority 0; }}'"
            );
        return network;
    }

    private static string LinkTo(int node) => $"to-node{node}";

    private IEnumerable<int> Places => _nodes.Append(Clients);

    public static string AddressOf(int place) => IsIsolated ? $"10.77.0.{place}" : $"127.0.0.{place}";

    /// <summary>The beginning of a command that runs in the namespace of a node.</summary>
    public static string[] Enter(int place) => IsIsolated && place != Clients ? ["nsenter", $"--net=/run/netns/node{place}"] : [];

    private static string Within(int place) => string.Join(' ', Enter(place));

    /// <summary>Drops packets that go from some places to others: all of them, or a share in percent.</summary>
    public async Task DropAsync(IEnumerable<int> from, IEnumerable<int> to, int percent = 100)
    {
        var senders = string.Join(", ", from.Select(AddressOf));
        var share = percent < 100 ? $"numgen random mod 100 < {percent} " : "";
        foreach (var receiver in to)
            await ShellAsync($"{Within(receiver)} nft 'add rule ip {Rules} input ip saddr {{ {senders} }} {share}drop'");
    }

    /// <summary>Limits what each of some places receives from others, by dropping the excess. All other traffic is unaffected.</summary>
    public static async Task LimitAsync(IEnumerable<int> from, IEnumerable<int> to, int kilobytesPerSecond)
    {
        var senders = string.Join(", ", from.Select(AddressOf));
        var excess = $"limit rate over {kilobytesPerSecond} kbytes/second burst 64 kbytes";
        foreach (var receiver in to)
            await ShellAsync($"{Within(receiver)} nft 'add rule ip {Rules} input ip saddr {{ {senders} }} {excess} drop'");
    }

    /// <summary>Limits what a node can send. Packets wait in its queue for up to 400 ms, and are lost after that.</summary>
    public static Task SlowAsync(int node, int kilobitsPerSecond) =>
        ShellAsync($"{Within(node)} tc qdisc replace dev eth0 root tbf rate {kilobitsPerSecond}kbit burst 10kb latency 400ms");

    /// <summary>
    /// Every packet to and from a node takes longer, each by another time. Many kernels lack netem, so <c>delay.c</c> takes its place in
    /// the bridge.
    /// </summary>
    public async Task DelayAsync(int node, int msMin, int msMax)
    {
        var (link, detour) = (LinkTo(node), $"delay{node}");
        // The host must not accept itself what only passes through.
        await ShellAsync($"sysctl -qw net.ipv4.conf.{link}.rp_filter=1 net.ipv4.conf.{link}.arp_ignore=8");
        _detours.Add(Process.Start(Path.Combine(Repository.Root, "artifacts/chaos/delay"), [link, detour, $"{msMin}", $"{msMax}"]));
        await ShellAsync($"until ip link set {detour} master bridge0 up 2>/dev/null; do sleep 0.01; done; ip link set {link} nomaster");
    }

    /// <summary>Ends all disturbances.</summary>
    public async Task HealAsync()
    {
        if (!IsIsolated)
            return;
        foreach (var node in _nodes)
            await ShellAsync($"ip link set {LinkTo(node)} master bridge0");
        foreach (var detour in _detours)
        {
            detour.Kill();
            detour.Dispose();
        }

        _detours.Clear();
        foreach (var place in Places)
            await ShellAsync($"{Within(place)} nft flush chain ip {Rules} input");
        foreach (var node in _nodes)
            await ShellAsync($"{Within(node)} tc qdisc del dev eth0 root 2>/dev/null || true");
    }

    private static Task ShellAsync(string script) => new Tool("sh", "-ec", script).RunAsync();
}
