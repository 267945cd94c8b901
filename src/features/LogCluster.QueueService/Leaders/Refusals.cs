using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;

namespace LogCluster.QueueService.Leaders;

/// <summary>Rejects requests addressed to a queue leader that is missing or has stopped.</summary>
internal static class Refusals
{
    /// <summary>Rejects a request that no leader serves, so that its sender retries.</summary>
    public static void Refuse(this NodeLinks links, Incoming message)
    {
        QueueLinkCodec.Release(message.Body);
        if (message.Body is QueueUpdate update)
            links.Send(
                message.From,
                new QueueReport
                {
                    LeaderSession = update.LeaderSession,
                    Epoch = update.Epoch,
                    IsLost = true,
                }
            );
        else
            links.Respond(message, message.Body is QueueAppend ? new QueueCounts { Messages = -1 } : null);
    }
}
