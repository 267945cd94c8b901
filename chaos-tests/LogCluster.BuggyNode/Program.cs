using System.Runtime.InteropServices;
using LogCluster.Broker;
using LogCluster.BuggyNode;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging.Abstractions;

// Runs a real node with a bug, to show that the chaos tests notice it. usage: LogCluster.BuggyNode [--set KEY=VALUE]...
// CHAOS_BUG names the bug: one of the simulator's for clusters or for limits of queues, or one for AMQP or the disk below.
var bug = Environment.GetEnvironmentVariable("CHAOS_BUG");
var settings = args.Where(argument => argument != "--set").Select(setting => setting.Split('=', 2));
if (
    NodeConfig.TryCreate(
        [.. settings.Select(setting => new ConfigValue(setting[0], setting[1], ConfigSource.StaticBroker, "--set"))],
        out var fault
    )
    is not { } config
)
{
    Console.Error.WriteLine(fault);
    return 2;
}

var amqp = bug switch
{
    "confirms-a-failed-write" => new AmqpFailpoints { ConfirmsOnlyCommitted = false },
    "repeats-a-write-as-a-new-one" => new AmqpFailpoints { RetriesIdempotently = false },
    "drops-the-messages-of-a-lost-node" => new AmqpFailpoints { RequeuesForLostNodes = false },
    "forgets-settlements-at-a-failover" => new AmqpFailpoints { RepeatsSettlements = false },
    _ => null,
};
var queueProbe = amqp is not null ? new() { Injected = [amqp] } : LimitScenario.Probes.GetValueOrDefault(bug ?? "");
IDisk disk = bug switch
{
    "skips-the-flush" => new SkipsFlush(new PosixDisk()),
    "fails-an-interrupted-flush" => new FailsInterruptedFlush(new PosixDisk()),
    _ => new PosixDisk(),
};
var node = new BrokerNode(
    config,
    disk,
    new TcpNetwork(new TcpNetworkOptions()),
    TimeProvider.System,
    new Random(),
    NullLoggerFactory.Instance,
    null
)
{
    Probe = queueProbe ?? ClusterBugList.Find(disk is PosixDisk ? bug : null).Probe(config.NodeId.Value),
};

// Without a clean stop every trial would fail, whether it notices the bug or not.
var stop = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
{
    signal.Cancel = true;
    stop.TrySetResult();
});
await node.StartAsync(Environment.CurrentDirectory);
Console.WriteLine($"A node with the bug {bug} is ready on {string.Join(", ", node.Addresses.Select(listener => listener.Address))}");
if (await Task.WhenAny(node.Failed, stop.Task) != stop.Task)
    return 1;
await node.StopAsync();
return 0;
