using LogCluster.Core;

namespace LogCluster.Node.Quorum;

/// <summary>
/// The nodes that have announced their stop to the active controller, in this order. A later one treats the earlier ones as stopped, so two
/// nodes that ask at the same time do not both hear that they may stop. If all nodes are here, none need wait for another. Thread-safe.
/// </summary>
internal sealed class AnnouncedStops(TimeProvider time)
{
    /// <summary>
    /// A node that waits repeats its announcement every second. One that stops has told the controller so by then, and one that restarts
    /// should not count as stopped for much longer.
    /// </summary>
    private static readonly TimeSpan Validity = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly List<(NodeId Node, long AnnouncedAt)> _stops = [];

    /// <summary>Adds a node, or keeps the place that it has. Returns all that are there.</summary>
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
