using LogCluster.Core;

namespace LogCluster.Node.Quorum;

/// <summary>
/// Tracks the nodes that have announced a shutdown to the active controller, in announcement order. A later node treats earlier nodes as
/// stopped, so concurrent checks cannot each rely on the other node. If all nodes are listed, none has to wait. Thread-safe.
/// </summary>
internal sealed class AnnouncedStops(TimeProvider time)
{
    /// <summary>
    /// How long an announcement is valid. A waiting node renews it every second. A stopping node has notified the controller within this
    /// time, and a restarting node should not count as stopped for much longer.
    /// </summary>
    private static readonly TimeSpan Validity = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly List<(NodeId Node, long AnnouncedAt)> _stops = [];

    /// <summary>Adds or renews a node's announcement, preserving its position. Returns all announced node ids in order.</summary>
    /// <param name="node">May be <see cref="NodeId.None"/>.</param>
    public List<int> Add(NodeId node)
    {
        lock (_lock)
        {
            _stops.RemoveAll(stop => time.GetElapsedTime(stop.AnnouncedAt) > Validity);
            var place = _stops.FindIndex(stop => stop.Node == node);
            if (place >= 0)
                _stops[place] = (node, time.GetTimestamp());
            else if (node != NodeId.None)
                _stops.Add((node, time.GetTimestamp()));
            return _stops.ConvertAll(stop => stop.Node.Value);
        }
    }
}
