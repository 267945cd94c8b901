using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// A session with one channel for a caller that has no connection of its own, such as a call of the management API. Its operations are
/// those of any client, with the same checks, quotas, budgets and audit log. A rejected operation throws <see cref="AmqpException"/>. One
/// call at a time, within the callback of <see cref="UseAsync"/>.
/// </summary>
internal sealed class DirectSession : IStrandOwner, IPublisherChannel, IConsumerChannel
{
    private readonly ClientSession _session;
    private readonly ChannelPublisher _publisher;
    private readonly ChannelConsumers _consumers;
    private readonly List<AmqpMessage> _leases = [];
    private Exception? _failure;
    private bool _hasEnded;

    // The results of the running call.
    private FetchedMessage? _taken;
    private bool _isRefused;
    private bool _isReturned;

    private DirectSession(QueueFrontend frontend, Connection connection, string virtualHost, string user)
    {
        _session = new(frontend, connection, virtualHost, user, this);
        _publisher = new(this, _session) { Confirms = true };
        _consumers = new(this, _session);
    }

    bool IConsumerChannel.HasFailed => _failure is not null;

    bool IConsumerChannel.IsOutputFull => false;

    /// <summary>
    /// Runs a callback on a new session. On completion, its settlements are stored and unacknowledged messages are requeued.
    /// </summary>
    /// <param name="user">The required user-id property of published messages; empty for the node's own work.</param>
    /// <param name="hasEveryPermission">Whether to bypass permissions, as RabbitMQ does for some administrator operations.</param>
    public static async Task UseAsync(
        QueueFrontend frontend,
        Caller caller,
        string virtualHost,
        string user,
        Func<DirectSession, Task> work,
        bool hasEveryPermission = false
    )
    {
        if (user.Length > 0 && !hasEveryPermission)
            new SessionPermissions(frontend, caller).RequireUnblocked(virtualHost);
        using var link = Connect(frontend, caller, virtualHost, hasEveryPermission);
        var session = new DirectSession(frontend, link.Connection, virtualHost, user);
        session._session.Permissions.HasEveryPermission = hasEveryPermission;
        var running = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
        session._session.Strand.Post(() => running.SetResult(session.RunAsync(work)));
        try
        {
            await await running.Task;
        }
        finally
        {
            // The next call gets a new connection, so this one serves the pause that a quota demands.
            await link.Connection.Mute.WaitAsync(link.Connection);
        }
    }

    /// <summary>Creates the delay queue with the node's own identity, because all users of the virtual host share that queue.</summary>
    public static Task CreateDelayQueueAsync(QueueFrontend frontend, string virtualHost) =>
        UseAsync(
            frontend,
            AmqpAccess.Installer,
            virtualHost,
            user: "",
            installer => installer.DeclareAsync(ExchangeRequest.OfDeliveryDelays),
            hasEveryPermission: true
        );

    /// <summary>Runs read-only checks on a temporary session that is never started. Its virtual host need not exist yet.</summary>
    public static void Inspect(
        QueueFrontend frontend,
        Caller caller,
        string virtualHost,
        bool hasEveryPermission,
        Action<ClientSession> check
    )
    {
        using var link = Connect(frontend, caller, virtualHost, hasEveryPermission);
        var session = new DirectSession(frontend, link.Connection, virtualHost, user: "")._session;
        session.Permissions.HasEveryPermission = hasEveryPermission;
        check(session);
    }

    public Task DeclareAsync(ExchangeRequest request) => CallAsync(() => new ExchangeOperations(_session).DeclareAsync(request));

    public Task DeclareAsync(QueueRequest request) => CallAsync(() => new QueueOperations(_session).DeclareAsync(request));

    /// <summary>Records that a queue receives the dead letters of another, which requires the permission to write them.</summary>
    public Task AddSourceAsync(AmqpQueue queue, AmqpQueue source) =>
        CallAsync(async () =>
        {
            var protection = queue.DirectProtection with { NeedsResource = queue.Protection.NeedsResource };
            _session.Permissions.Require(queue, AclOperation.Write, protection);
            (await _session.ChangeAsync(new QueueRecord { Id = queue.Id, ParkedFrom = [source.Name] })).ThrowIfRefused();
        });

    public Task BindAsync(BindingRequest request) => CallAsync(() => new ExchangeOperations(_session).BindAsync(request));

    /// <inheritdoc cref="MessageSkip.RunAsync"/>
    public async Task<List<AmqpQueue>> SkipAsync(SkipRequest request)
    {
        List<AmqpQueue> targets = [];
        await CallAsync(async () => targets = await new MessageSkip(_session, request).RunAsync());
        return targets;
    }

    public Task PurgeAsync(string queue) => CallAsync(() => new QueueOperations(_session).PurgeAsync(queue));

    public Task DeleteAsync(Destination entry, bool ifUnused = false, bool ifEmpty = false, bool force = false) =>
        CallAsync(() =>
            entry is AmqpQueue
                ? new QueueOperations(_session).DeleteAsync(entry.Name, ifUnused, ifEmpty, force)
                : new ExchangeOperations(_session).DeleteAsync(entry.Name, ifUnused, force)
        );

    /// <summary>Publishes a message and waits until all target queues accept it. Returns false if it is unroutable.</summary>
    public async Task<bool> PublishAsync(string exchange, string key, MessageProperties properties, ReadOnlyMemory<byte> body)
    {
        var message = AmqpMessage.Of(AmqpMessage.RouteOf(exchange, key), properties, body.Span);
        (_isRefused, _isReturned) = (false, false);
        await CallAsync(async () =>
        {
            await _session.InboundLimiter.AdmitMessageAsync(message.MemoryBytes, incompleteBytes: 0);
            try
            {
                _publisher.Publish(new(exchange, key, Mandatory: true, message, (ulong)body.Length), replyAddress: null);
            }
            catch (AmqpException)
            {
                _session.InboundLimiter.Drop(message);
                throw;
            }

            await _publisher.DrainAsync();
        });
        return _isRefused && !_isReturned ? throw AmqpException.Precondition("a queue rejected the message") : !_isReturned;
    }

    /// <summary>
    /// Gets the first message of a queue and leaves it unacknowledged. It is valid until the session ends. Returns null for an empty queue.
    /// </summary>
    public async Task<FetchedMessage?> TakeAsync(string queue)
    {
        _taken = null;
        await CallAsync(() => _consumers.TryGetAsync(queue, noAck: false));
        return _taken;
    }

    /// <summary>Settles all unacknowledged messages of the session.</summary>
    public void SettleAll(Settlement outcome) => _consumers.Unsettled.All.ToList().ForEach(held => _consumers.Settle(held, outcome));

    void IConsumerChannel.Touch() { }

    void IChannel.Post(Action action) => _session.Strand.Post(action);

    void IConsumerChannel.Deliver(string consumerTag, ulong tag, DeliveryHistory history, AmqpMessage message) =>
        throw new InvalidOperationException("A direct session has no consumers.");

    void IConsumerChannel.DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount)
    {
        _taken = new(message.Retain(), isRedelivered, readyCount);
        _leases.Add(_taken.Message);
    }

    void IConsumerChannel.Cancel(string consumerTag) { }

    void IPublisherChannel.Confirm(ulong lastNumber, int count, bool isTaken) => _isRefused = !isTaken;

    void IPublisherChannel.Return(AmqpMessage message) => _isReturned = true;

    void IStrandOwner.OnTurnBeginning() => _session.BeginTurn();

    void IStrandOwner.OnTurnEnding()
    {
        _publisher.Flush();
        try
        {
            _consumers.Flush();
        }
        catch (AmqpException e)
        {
            // The next turn sends what this one has not.
            _failure ??= e;
            _session.Strand.Wake();
        }

        _session.Alarm.WakeBy(_consumers.DueMs);
        _session.Waits.Check();
        _session.InboundLimiter.Flush();
        // Only the last message counts, so that a session holds no budget while it waits for the next message.
        _session.OutboundLimiter.Flush(unsentBytes: _taken?.Message.MemoryBytes ?? 0);
        _session.EndTurn();
        if (_hasEnded)
            _session.Stop();
    }

    void IStrandOwner.OnFailure(Exception failure)
    {
        if (failure is not AmqpException)
            _session.Node.Report(failure);
        _failure ??= failure as AmqpException ?? new AmqpException(ReplyCode.InternalError, "the node has failed; see its log for details");
    }

    private static InnerConnection Connect(QueueFrontend frontend, Caller caller, string virtualHost, bool hasEveryPermission)
    {
        var node = frontend.Node;
        if (!hasEveryPermission)
            new VirtualHostPermissions(frontend, caller).Require(virtualHost);
        return new(caller, node.Runtime.Budgets.ClientLimits(node.Config), node.Time, node.Report);
    }

    private async Task RunAsync(Func<DirectSession, Task> work)
    {
        try
        {
            await CallAsync(() => new ExchangeOperations(_session).DeclareStandardAsync());
            await work(this);
        }
        finally
        {
            await CloseAsync();
        }
    }

    private async Task CloseAsync()
    {
        try
        {
            await _consumers.CloseAsync();
        }
        finally
        {
            _leases.ForEach(static message => message.Release());
            _publisher.Close();
            _hasEnded = true;
        }
    }

    private async Task CallAsync(Func<Task> operation)
    {
        await _session.WaitForTurnAsync();
        await operation();
        if (_failure is { } failure)
            throw failure;
    }
}

/// <summary>A message fetched from the head of a queue.</summary>
/// <param name="ReadyCount">The number of ready messages that remain in the queue.</param>
internal sealed record FetchedMessage(AmqpMessage Message, bool IsRedelivered, long ReadyCount);
