using LogCluster.Core;

namespace LogCluster.Node.Records;

/// <summary>
/// The state of one client connection in the <see cref="ProduceForwarder"/>: the order of its requests, and the leaders to which it
/// forwards. Thread-safe.
/// </summary>
public sealed class ForwardingLane(TimeProvider time)
{
    /// <summary>
    /// How long a connection forwards to one leader. Successful sends do not make kafkajs refresh its metadata, so this exceeds its default
    /// <c>metadataMaxAge</c> of five minutes.
    /// </summary>
    private static readonly TimeSpan RouteAgeMax = TimeSpan.FromMinutes(6);

    private readonly Lock _lock = new();
    private readonly Dictionary<TopicPartition, Route> _routes = [];
    private (Task Sent, Task Ended) _last = (Task.CompletedTask, Task.CompletedTask);
    private long _lastRouteAt;

    /// <summary>Returns the turn of the connection's next request. The caller must end it.</summary>
    internal Turn Enter()
    {
        lock (_lock)
        {
            if (_routes.Count > 0 && time.GetElapsedTime(_lastRouteAt) > 2 * RouteAgeMax)
                _routes.Clear();
            var turn = new Turn(_last.Sent, _last.Ended);
            _last = (turn.Sent.Task, turn.Ended.Task);
            return turn;
        }
    }

    /// <summary>Returns the route to the leader of this epoch; null if the client has had enough time to find that leader.</summary>
    internal Route? RouteTo(TopicPartition partition, NodeId leader, LeaderEpoch epoch)
    {
        lock (_lock)
        {
            if (!_routes.TryGetValue(partition, out var route) || (route.Leader, route.Epoch) != (leader, epoch))
                _routes[partition] = route = new(leader, epoch, _lastRouteAt = time.GetTimestamp());
            return time.GetElapsedTime(route.OpenedAt) < RouteAgeMax ? route : null;
        }
    }

    /// <summary>The leader of a partition in one epoch.</summary>
    internal sealed record Route(NodeId Leader, LeaderEpoch Epoch, long OpenedAt)
    {
        private volatile bool _isConfirmed;

        /// <summary>Whether the leader accepted the last batch. Until then it may learn of its role between two batches.</summary>
        public bool IsConfirmed
        {
            get => _isConfirmed;
            set => _isConfirmed = value;
        }
    }

    /// <summary>The place of one request in the order of its connection.</summary>
    /// <param name="EarlierSent">Completes when a batch on a confirmed route can no longer overtake an earlier request.</param>
    /// <param name="EarlierEnded">Completes when all earlier requests have their final results.</param>
    internal sealed record Turn(Task EarlierSent, Task EarlierEnded)
    {
        public TaskCompletionSource Sent { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
