using LogCluster.Networking;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clients;

/// <summary>A client of one broker at a time. It reconnects when its connection breaks.</summary>
internal abstract class SimulatedClient(Workload workload, string name) : ClientMachine(workload, name)
{
    /// <summary>Longer than any pause of a node, so only a stuck request times out.</summary>
    protected static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(20);

    private const int ReconnectMsMin = 20;
    private const int ReconnectMsMax = 300;

    /// <summary>The broker for the next connection; null chooses any.</summary>
    protected PeerAddress? Preferred { get; set; }

    protected abstract Task UseAsync(BrokerClient broker);

    protected override async Task RunAsync()
    {
        while (true)
        {
            try
            {
                using var broker = await BrokerClient.ConnectAsync(
                    Network,
                    Preferred ?? Workload.AnyBroker(Random),
                    Name,
                    Time,
                    RequestTimeout
                );
                await UseAsync(broker);
                return;
            }
            catch (IOException)
            {
                await Delay(Random.Next(ReconnectMsMin, ReconnectMsMax));
            }
        }
    }
}

/// <summary>A client on a machine that never fails.</summary>
internal abstract class ClientMachine(Workload workload, string name)
{
    private readonly SimulatedNode _machine = workload.World.AddNode(name);

    protected string Name => _machine.Name;

    protected Workload Workload { get; } = workload;

    protected ClusterHistory History => Workload.History;

    protected Random Random { get; } = new(workload.Random.Next());

    protected TimeProvider Time => _machine.Time;

    protected INetwork Network => _machine.Network;

    protected long NowMs => Time.GetUtcNow().ToUnixTimeMilliseconds();

    public Task Start() => Start(RunAsync);

    /// <summary>Ends the client in the middle of its work.</summary>
    public virtual void Kill() => _machine.Exit();

    protected abstract Task RunAsync();

    /// <summary>Runs other work on the machine of this client.</summary>
    protected Task Start(Func<Task> work) => _machine.Run(work);

    protected Task Delay(int milliseconds) => Task.Delay(TimeSpan.FromMilliseconds(milliseconds), Time);
}
