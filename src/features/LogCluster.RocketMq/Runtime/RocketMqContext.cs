using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Rpc;
using Microsoft.Extensions.Logging;

namespace LogCluster.RocketMq.Runtime;

/// <summary>The node services that the RocketMQ components share, and their links to other nodes. Thread-safe.</summary>
internal sealed class RocketMqContext : ILinkHost
{
    /// <summary>The client id for the quotas of all RocketMQ clients.</summary>
    public const string ClientId = "rocketmq";

    /// <summary>How long a request is retried inside the node. Clients wait three seconds by default.</summary>
    public const int RetryMs = 2_500;

    /// <summary>How long a one-way request is retried, because its client cannot repeat it.</summary>
    public const int OneWayRetryMs = 30_000;

    /// <summary>The longest time that the handler of a call between nodes may wait.</summary>
    public const int WaitMsMax = 5_000;

    private const int RetryPauseMs = 50;

    private readonly SynchronizationContext _loop;
    private readonly Random _random;
    private readonly AsyncSignal _stopped;

    public RocketMqContext(ModuleHost host, RocketMqBudgets budgets)
    {
        var runtime = host.Node.Runtime;
        (Host, Budgets, Logger) = (host, budgets, runtime.Logging.Of(LogArea.Network));
        (_loop, _random, _stopped) = (runtime.Network.LoopContext, runtime.OwnRandom(), new(runtime.Time));
        Metrics = new(host.Node.Meter, runtime.Time);
        var carrier = RpcCalls.SendRocketMqFrame;
        // All messages are calls, which a break fails by itself.
        var protocol = new LinkProtocol(carrier, new RocketMqLinkCodec(), TimeSpan.FromMilliseconds(WaitMsMax) + carrier.Timeout)
        {
            OnBreak = (_, _) => { },
            OnKafkaPeer = _ => { },
        };
        Links = new(protocol, this, host.OpenRouter("rocketmq-links", carrier.Timeout));
        host.Stopping.Register(_stopped.Close);
        host.Stopping.Register(Links.Stop);
    }

    public ModuleHost Host { get; }

    public RocketMqBudgets Budgets { get; }

    public RocketMqMetrics Metrics { get; }

    public RocketMqFailpoints Failpoints => field ??= Host.Node.InjectedOr(RocketMqFailpoints.None);

    public ILogger Logger { get; }

    public NodeLinks Links { get; }

    public NodeServices Services => Host.Services;

    public NodeConfig Config => Host.Node.Live.Current;

    public string ClusterName => field ??= Host.Node.Config.RocketmqClusterName!;

    public NodeId Self => Host.Node.Self;

    public MetadataImage Image => Host.Node.Replication.Image;

    public TimeProvider Time => Host.Node.Runtime.Time;

    /// <summary>The monotonic time, which all deadlines use.</summary>
    public long MonotonicMs => Time.MonotonicMs();

    public bool IsStopped => Host.Stopping.IsCancellationRequested;

    /// <summary>Returns the sender of a request that another node has forwarded.</summary>
    public static Sender SenderOf(string caller, string request) =>
        new(Caller.TryParse(caller) ?? throw new IOException("The caller is malformed."), ClientId, request);

    public int NextRandom()
    {
        lock (_random)
            return _random.Next();
    }

    public void Spawn(Func<Task> work) => _loop.Post(unused => _ = RunAsync(work), null);

    /// <summary>Waits, and returns false if the node is stopping.</summary>
    public async Task<bool> DelayAsync(long ms)
    {
        await _stopped.DelayAsync(TimeSpan.FromMilliseconds(ms));
        return !IsStopped;
    }

    /// <summary>Repeats an attempt while its error is retriable, and returns the last result.</summary>
    public async Task<T> RetryAsync<T>(Func<Task<T>> attempt, Func<T, ErrorCode> errorOf, long timeoutMs = RetryMs)
    {
        var deadlineMs = MonotonicMs + timeoutMs;
        for (var pauseMs = RetryPauseMs; ; pauseMs = Math.Min(2 * pauseMs, 4 * RetryPauseMs))
        {
            var result = await attempt();
            if (!errorOf(result).IsRetriable() || MonotonicMs + pauseMs > deadlineMs || !await DelayAsync(pauseMs))
                return result;
        }
    }

    /// <summary>Reports a bug, which fails only the request or the background task that met it.</summary>
    public void Report(Exception failure)
    {
        if (!IsStopped)
            Host.Node.Runtime.Failures.Report(FailureDomain.Request, "of RocketMQ", failure);
    }

    private async Task RunAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e)
        {
            Report(e);
        }
    }
}

/// <summary>The memory pools of the RocketMQ protocol.</summary>
internal sealed class RocketMqBudgets(NodeBudgets node)
{
    /// <summary>Requests in progress, with their decompressed messages. While it is full, connections are not read.</summary>
    public MemoryBudget Requests { get; } = node.Add(new("RocketMQ requests", node.HeapBytes / 12));

    /// <summary>Messages on their way to clients.</summary>
    public MemoryBudget Deliveries { get; } = node.Add(new("RocketMQ deliveries", node.HeapBytes / 12));

    /// <summary>Batches that a leader decompresses and converts. Pulls hold their deliveries while they wait for this pool.</summary>
    public MemoryBudget Decoding { get; } = node.Add(new("RocketMQ decoding", node.HeapBytes / 12));

    /// <summary>Open pulls, subscriptions, awaited replies and cached batches. While it is full, new ones are rejected.</summary>
    public MemoryBudget Clients { get; } = node.Add(new("RocketMQ clients", node.HeapBytes / 12));
}
