using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// The destination of a <see cref="DeadLetterOutbox"/>, and its free capacity. An in-memory source would lose its waiting letters in a
/// crash. Once its target is full, all letters are therefore <i>relayed</i> through the replicated queue of the
/// <see cref="DeliveryDelays"/>, where they wait instead. The route never switches back, to preserve order.
/// <code>
/// direct --the target is full, and outlives the source--> relayed
/// </code>
/// </summary>
internal sealed class OutboxTarget(Uuid queueId, DeadLetterRouter router, ForwardServices services)
{
    private const int RelayRetryMs = 10_000;

    private static readonly RetryPolicy RoomPolls = new(FirstPauseMs: 5, DoubledPauseMsMax: 200);

    private Route _route = new Route.Direct();
    private long _relayRetryAtMs = long.MinValue;

    /// <summary>The queue that receives the next batch; null if the target was deleted.</summary>
    public AmqpQueue? Next => services.Topology.FindQueue(queueId) is { } target ? Relay ?? target : null;

    /// <summary>The delay queue through which the letters are relayed, or null.</summary>
    public AmqpQueue? Relay =>
        _route is Route.Relayed { Target: var target } ? DeliveryDelays.FindQueue(target.VirtualHost, services.Topology) : null;

    /// <summary>
    /// The target's capacity for the next batch. An already planned batch is sent regardless, because the target may have received it.
    /// </summary>
    public Room Room { get; private set; } = Room.Unlimited;

    /// <summary>
    /// Whether the target has reached an operator's length limit since the outbox was last empty. The source then rejects publishers.
    /// </summary>
    public bool WaitsForRoom { get; private set; }

    private AmqpContext Node => services.Node;

    public void OnEmptied() => WaitsForRoom = false;

    /// <summary>Returns a letter as the next queue stores it: in an envelope if that queue only relays it.</summary>
    public AmqpMessage WrapIfRelayed(AmqpMessage letter, AmqpQueue next) =>
        next.HasEnvelopes && _route is Route.Relayed { Target: var target } ? DeliveryDelays.WrapLetter(letter, target, next) : letter;

    /// <summary>Refreshes <see cref="Room"/>. If the target was full, waits for capacity, unless a batch must be completed first.</summary>
    public Task MeasureRoomAsync(bool hasBatchInFlight) =>
        Room.IsFull && !hasBatchInFlight
            ? Node.RetryAsync(RoomPolls, RetryPolicy.NoDeadline, TryFindRoomAsync)
            : RefreshRoomAsync(isWaiting: false);

    private async Task<bool> TryFindRoomAsync()
    {
        await RefreshRoomAsync(isWaiting: true);
        if (!Room.IsFull || router.IsClosed || Node.IsStopped || Node.Queues.Services.Producer.Shippers.IsDraining)
            return true;
        if (WaitsForRoom && Next is { HasEnvelopes: false } target && router.IsOutlivedBy(target) && Node.MonotonicMs >= _relayRetryAtMs)
            await StartRelayAsync(target);
        return false;
    }

    private async Task RefreshRoomAsync(bool isWaiting)
    {
        var room = Relay is not null
            ? Room.Unlimited
            : await services.Writers.Rooms.ForForwardingAsync(queueId, WaitsForRoom, router.IsFlushing);
        Room = room ?? Room.None;
        WaitsForRoom = room != Room.Unlimited && (WaitsForRoom || (isWaiting && room is { IsFull: true }));
    }

    private async Task StartRelayAsync(AmqpQueue target)
    {
        try
        {
            if (DeliveryDelays.FindQueue(target.VirtualHost, services.Topology) is null)
                await services.CreateDelayQueueAsync(target.VirtualHost);
            _route = new Route.Relayed(target);
        }
        catch (AmqpException e)
        {
            _relayRetryAtMs = Node.MonotonicMs + RelayRetryMs;
            Node.LogOf(LogArea.Groups).LogAmqpForwardingWaits(DeliveryDelays.Exchange, e.Message);
        }
    }

    private abstract record Route
    {
        /// <summary>Letters go straight to the target.</summary>
        public sealed record Direct : Route;

        /// <summary>Letters wait in the delay queue, which forwards them to the target.</summary>
        public sealed record Relayed(AmqpQueue Target) : Route;
    }
}
