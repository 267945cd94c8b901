using LogCluster.Core;
using LogCluster.Node.Links;

namespace LogCluster.QueueService.Links;

/// <summary>Receives link messages on any thread. Implementations must only hand them off, and never block.</summary>
internal interface ILinkReceiver
{
    void OnMessage(Incoming message);

    /// <summary>Signals that messages to or from this node may have been lost.</summary>
    /// <param name="isGone">The controller has fenced it, or it has restarted.</param>
    void OnBreak(NodeId peer, bool isGone);
}
