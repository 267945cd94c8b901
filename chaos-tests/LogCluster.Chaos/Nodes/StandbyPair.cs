using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Nodes;

/// <summary>
/// Two clusters that advertise the same client addresses, which HAProxy forwards to the primary. Disposing stops only HAProxy. Not
/// thread-safe.
/// </summary>
internal sealed class StandbyPair : IDisposable
{
    private const int ClientPort = Node.Port + 5;

    private readonly HistoryWriter _history;
    private Balancer _balancer;

    private StandbyPair(Cluster primary, Cluster standby, Balancer balancer, HistoryWriter history) =>
        (Primary, Standby, _balancer, _history) = (primary, standby, balancer, history);

    /// <summary>The node settings of both clusters.</summary>
    public static string[] Settings
    {
        get
        {
            var direct = $"PLAINTEXT://{Node.AddressMark}:{Node.Port},CONTROLLER://{Node.AddressMark}:{Node.ControllerPort}";
            return
            [
                $"listeners={direct},CLIENTS://{Node.AddressMark}:{ClientPort}",
                $"advertised.listeners={direct},CLIENTS://{AddressOf(Node.IdMark)}",
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT",
            ];
        }
    }

    public Cluster Primary { get; private set; }

    public Cluster Standby { get; private set; }

    public string Bootstrap => string.Join(',', Primary.Nodes.Select(node => AddressOf($"{node.Id}")));

    public static async Task<StandbyPair> StartAsync(Cluster primary, Cluster standby, HistoryWriter history) =>
        new(primary, standby, await ForwardToAsync(primary), history);

    public Task FollowAsync() => new StandbyTool(Standby.Bootstrap).FollowAsync(Primary.Bootstrap);

    /// <summary>Promotes the standby, and moves the clients to it. Throws if the switchover is cancelled or reports a problem.</summary>
    public async Task SwitchOverAsync()
    {
        var startMs = HistoryWriter.NowMs;
        var logctl = new StandbyTool(Standby.Bootstrap);
        if (await logctl.TryAsync("switchover --execute") is (not 0, var failure))
        {
            // logctl stops waiting when all nodes are down, but the switchover continues after their restart.
            Console.WriteLine($"  {failure.Trim()}");
            await Wait.ForAsync(() => logctl.TryAsync("status"), status => IsPromoted(status.Output));
        }

        _balancer.Dispose();
        _history.Add(new SwitchedOver(startMs, HistoryWriter.NowMs));
        (Primary, Standby) = (Standby, Primary);
        _balancer = await ForwardToAsync(Primary);
    }

    public void Dispose() => _balancer.Dispose();

    private static bool IsPromoted(string status) =>
        status.Contains("from the final sync point", StringComparison.Ordinal) && !status.Contains("Problem:", StringComparison.Ordinal);

    private static string AddressOf(string id) => $"{Network.AddressOf(Network.Clients)}:930{id}";

    private static Task<Balancer> ForwardToAsync(Cluster cluster) =>
        Balancer.ForwardAsync([.. cluster.Nodes.Select(node => (AddressOf($"{node.Id}"), $"{node.Address}:{ClientPort}"))]);
}
