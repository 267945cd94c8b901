using LogCluster.Core;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Prevents a cloned disk from replacing its original. A clone that kept retrying its registration would succeed at the original's next
/// restart, and serve old data. If the registered process still sends heartbeats a session timeout after this one began, this node
/// therefore writes a marker file and refuses to run. A crashed predecessor sends none. The <see cref="BrokerLifecycle"/>
/// reports the registration attempts, and <see cref="VoterIdentity"/> reports the clone of a controller.
/// </summary>
/// <param name="directory">The directory of the metadata log. Kafka ignores the marker there.</param>
/// <param name="sessionTimeout">This node's <c>broker.session.timeout.ms</c>.</param>
public sealed class DuplicateNodeGuard(NodeId self, IDisk disk, string directory, TimeSpan sessionTimeout, TimeProvider time)
{
    private const string FileName = "duplicate-node";

    /// <summary>
    /// The minimum session timeout assumed for the controller. Kafka controllers do not report their session timeout, which may
    /// exceed this node's. Twice this assumed minimum is still below the default <c>initial.broker.registration.timeout.ms</c>.
    /// </summary>
    private const long AssumedTimeoutMsMin = 25_000;

    /// <summary>
    /// The controller epoch and time of the first consecutive registration rejection. It is tracked per epoch, because a new controller
    /// restarts all sessions.
    /// </summary>
    private (LeaderEpoch Epoch, long MonotonicMs)? _first;

    /// <summary>When this process started, or found that it had lost its registration; null while it is registered.</summary>
    private long? _unregisteredSinceMs = time.MonotonicMs();

    public NodeFailpoints Failpoints { get; init; } = NodeFailpoints.None;

    /// <summary>
    /// Prevents startup if an earlier process marked this node as a duplicate. Throws <see cref="InvalidDataException"/> with the remedy.
    /// </summary>
    public void RefuseIfMarked()
    {
        if (disk.FileExists(Path.Combine(directory, FileName)))
            throw new InvalidDataException(Explain());
    }

    /// <summary>Evaluates a registration attempt. Throws <see cref="InvalidDataException"/> if this node is a duplicate.</summary>
    /// <param name="sentMs">When the request was sent, on the monotonic clock.</param>
    /// <param name="controllerEpoch">The leader epoch of the controller quorum.</param>
    public void OnResponse(BrokerRegistrationResponse response, long sentMs, LeaderEpoch controllerEpoch)
    {
        if (response.ErrorCode == ErrorCode.None)
            (_unregisteredSinceMs, _first) = (null, null);
        if (response.ErrorCode != ErrorCode.DuplicateBrokerRegistration)
            return;
        _unregisteredSinceMs ??= time.MonotonicMs();
        if (_first?.Epoch != controllerEpoch)
            _first = (controllerEpoch, time.MonotonicMs());

        // Without the age, a rejection proves only a heartbeat within the last session timeout.
        var hasTwin =
            response.HeartbeatAgeMs >= 0
                ? sentMs - response.HeartbeatAgeMs - _unregisteredSinceMs > response.SessionTimeoutMs
                : sentMs - _first?.MonotonicMs > 2 * Math.Max(AssumedTimeoutMsMin, sessionTimeout.TotalMilliseconds);
        if (hasTwin && Failpoints.DetectsClones)
            throw Mark();
    }

    /// <summary>Marks this node as a duplicate, and returns the error with which it must terminate.</summary>
    internal InvalidDataException Mark()
    {
        var reason = Explain();
        try
        {
            disk.ReplaceText(Path.Combine(directory, FileName), $"{reason}\n");
            return new(reason);
        }
        catch (IOException e)
        {
            return new($"{reason} That file could not be written, so do not restart this node: {e.Message}", e);
        }
    }

    private string Explain() =>
        $"Another process with node.id={self} was running at the same time as this node, so {directory} may be an outdated copy. "
        + "To add this machine to the cluster, give it a unique node.id and empty log directories. If this node has the data that you "
        + $"want to keep, stop the other process permanently and delete {Path.Combine(directory, FileName)}.";
}
