using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Rpc;
using LogCluster.RocketMq.Wire;
using Microsoft.Extensions.Logging;

namespace LogCluster.RocketMq.Runtime;

/// <summary>The runtime of the RocketMQ components, with their links to other nodes. Thread-safe.</summary>
internal sealed class RocketMqContext : FeatureRuntime
{
    /// <summary>The client id for the quotas of all RocketMQ clients.</summary>
    public const string ClientId = "rocketmq";

    /// <summary>How long a request is retried inside the node. Clients wait three seconds by default.</summary>
    public const int RetryMs = 2_500;

    /// <summary>How long a one-way request is retried, because its client cannot repeat it.</summary>
    public const int OneWayRetryMs = 30_000;

    /// <summary>The longest time that the handler of a call between nodes may wait.</summary>
    public const int WaitMsMax = 5_000;

    private static readonly RetryPolicy RequestRetries = new(FirstPauseMs: 50, DoubledPauseMsMax: 200) { EndsByDeadline = true };

    public RocketMqContext(ModuleHost host, RocketMqBudgets budgets)
        : base(host, "RocketMQ", host.Node.Runtime.OwnRandom())
    {
        Budgets = budgets;
        Logger = LogOf(LogArea.Network);
        Metrics = new(host.Node.Meter, Time);
        var carrier = RpcCalls.SendRocketMqFrame;
        // All messages are calls, which a break fails by itself.
        var protocol = new LinkProtocol(carrier, new RocketMqLinkCodec(), TimeSpan.FromMilliseconds(WaitMsMax) + carrier.Timeout)
        {
            OnBreak = (_, _) => { },
            OnKafkaPeer = _ => { },
        };
        Links = new(protocol, this, host.OpenRouter("rocketmq-links", carrier.Timeout));
        host.Stopping.Register(Links.Stop);
    }

    public RocketMqBudgets Budgets { get; }

    public RocketMqMetrics Metrics { get; }

    public RocketMqFailpoints Failpoints => field ??= Host.Node.InjectedOr(RocketMqFailpoints.None);

    public ILogger Logger { get; }

    public NodeLinks Links { get; }

    public Queueing Queues => Host.Parts.Require<ShareGroupPart>().Engine;

    public string ClusterName => field ??= Host.Node.Config.RocketmqClusterName!;

    /// <summary>The current delay levels. Throws <see cref="RemotingException"/> if the setting is invalid.</summary>
    public RocketMqDelayLevels DelayLevels =>
        field is { } known && known.Text == Config.RocketmqDelayLevels
            ? known
            : field = RocketMqDelayLevels.TryParse(Config.RocketmqDelayLevels)
                ?? throw new RemotingException(
                    ResponseCode.SystemError,
                    $"The setting {RocketMqDelayLevels.Key} must list {RocketMqDelayLevels.Format}."
                );

    public override MetadataImage Image => IncomingImage;

    /// <summary>Returns the sender of a request that another node has forwarded.</summary>
    public static Sender SenderOf(string caller, string request) =>
        new(Caller.TryParse(caller) ?? throw new IOException("The caller is malformed."), ClientId, request);

    /// <summary>Repeats a request while its error is retriable, and returns the last result.</summary>
    public Task<T> RetryRequestAsync<T>(Func<Task<T>> attempt, Func<T, ErrorCode> errorOf, long timeoutMs = RetryMs) =>
        RetryAsync(RequestRetries, MonotonicMs + timeoutMs, attempt, result => !errorOf(result).IsRetriable());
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
