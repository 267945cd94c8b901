using LogCluster.Core.Buffers;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Clients;

/// <summary>
/// A request in progress, with its sender and the memory that it holds until its response is sent. Invariant: it is admitted once, and
/// reserves memory only between its admission and its disposal. Not thread-safe.
/// </summary>
/// <param name="name">The name of the request, for the audit log.</param>
internal sealed class Request(RocketMqContext node, RemotingClient client, Command command, string name) : IDisposable
{
    /// <summary>The memory for the properties of a usual message, which an admitted request gets even from a full pool.</summary>
    private const int AllowanceBytes = 8 << 10;

    private MemoryBudget? _pool;
    private long _guaranteedBytes;
    private long _deliveryBytes;
    private bool _isDisposed;

    public RemotingClient Client => client;

    public Command Command => command;

    public Sender Sender { get; } = new(client.Connection.Caller, RocketMqContext.ClientId, name);

    public Access Access => node.Services.Authorizer.AccessOf(Sender);

    /// <summary>The sender with its connection, which quotas require.</summary>
    public Client QuotaClient => new(Sender.Caller, Sender.ClientId, name, client.Connection);

    /// <summary>How long the node may retry the request.</summary>
    public int RetryMs => command.IsOneWay ? RocketMqContext.OneWayRetryMs : RocketMqContext.RetryMs;

    /// <summary>The reserved memory, excluding deliveries.</summary>
    public long ReservedBytes { get; private set; }

    private MemoryBudget Deliveries => field ??= node.Budgets.Deliveries.ShareOf(Sender.Caller.Principal);

    public static RemotingException OutOfMemory(MemoryBudget pool) =>
        new(ResponseCode.Unavailable, $"The memory pool for {pool.Name} is full. Retry later.");

    /// <summary>Checks a permission. Throws <see cref="RemotingException"/> with the missing ACL.</summary>
    public void Require(AclOperation operation, Resource resource)
    {
        if (Access.Check(operation, resource) is null)
            return;
        var denial = $"{Sender.Caller.Principal} may not {AclWords.Of(operation)} {resource}.";
        if (resource.Type == ResourceType.Topic && RocketMqTopics.GroupOf(resource.Name) is not null)
            denial += $" Its messages require READ on its group, and on each topic in its setting {RocketMqTopics.SourcesKey}.";
        throw new RemotingException(ResponseCode.NoPermission, denial);
    }

    /// <summary>Returns the Kafka name of the group in a field, after one of the checks in <see cref="GroupAccess"/>.</summary>
    public string Group(Func<Access, string, Fault?> check, string field = "consumerGroup") =>
        RequireGroup(check, Names.KafkaGroup(command[field]));

    /// <summary>Runs one of the checks in <see cref="GroupAccess"/>, and returns the group.</summary>
    public string RequireGroup(Func<Access, string, Fault?> check, string group) =>
        check(Access, group) is { } denial
            ? throw RemotingException.Of(denial.Code, $"use group/{group} as {Sender.Caller.Principal}")
            : group;

    /// <summary>Reserves the request's first memory. A pull lasts long, so it is rejected instead of blocking its connection.</summary>
    public async ValueTask AdmitAsync(long bytes, bool isPull)
    {
        Invariant.Check(_pool is null && !_isDisposed);
        _pool = (isPull ? node.Budgets.Clients : node.Budgets.Requests).ShareOf(Sender.Caller.Principal);
        if (isPull)
        {
            Reserve(bytes);
            return;
        }

        await _pool.AcquireAsync(bytes, cancellation: client.Connection.Closing);
        (ReservedBytes, _guaranteedBytes) = (bytes, bytes + AllowanceBytes);
    }

    /// <summary>Reserves more memory without waiting, because other requests may wait for the memory that this one holds.</summary>
    public void Reserve(long bytes)
    {
        Invariant.Check(_pool is not null && !_isDisposed && bytes >= 0);
        if (ReservedBytes + bytes <= _guaranteedBytes)
            _pool.Charge(bytes);
        else if (!_pool.TryAcquire(bytes))
            throw OutOfMemory(_pool);
        ReservedBytes += bytes;
    }

    /// <summary>Replaces the reservation for messages that the request reads. It holds none while it waits.</summary>
    public async ValueTask ReserveDeliveryAsync(long bytes)
    {
        Invariant.Check(_pool is not null && !_isDisposed && bytes > 0);
        ReleaseDelivery();
        await Deliveries.AcquireAsync(bytes, cancellation: client.Connection.Closing);
        // Concurrent reservations would overwrite each other, and leak.
        Invariant.Check(_deliveryBytes == 0 && !_isDisposed);
        _deliveryBytes = bytes;
    }

    public void ReleaseDelivery()
    {
        if (_deliveryBytes > 0)
            Deliveries.Release(_deliveryBytes);
        _deliveryBytes = 0;
    }

    public void Dispose()
    {
        ReleaseDelivery();
        _pool?.Release(ReservedBytes);
        (ReservedBytes, _isDisposed) = (0, true);
    }
}
