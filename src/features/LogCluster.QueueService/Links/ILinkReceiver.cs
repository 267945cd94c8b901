using LogCluster.Core;
using LogCluster.Node.Links;

namespace LogCluster.QueueService.Links;

/// <summary>Receives link messages on any thread. Implementations must only hand them off, and never block.</summary>
internal interface ILinkReceiver
{
    void OnMessage(Incoming message);

    /// <summary>Signals that messages to or from a peer may have been lost.</summary>
    /// <param name="isGone">Whether the peer was fenced or has restarted.</param>
    void OnBreak(NodeId peer, bool isGone);
}
