using LogCluster.QueueService.Publishing;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Sends a channel's direct replies in order. Each call to another node copies the body, so a reply with several recipients is sent to one
/// at a time. Used only on the strand.
/// </summary>
internal sealed class ReplySender(ClientSession session)
{
    /// <summary>Completes when the next message cannot overtake any earlier one.</summary>
    private Task _previous = Task.CompletedTask;

    public void Send(List<ReplyAddress> addresses, Publication publication)
    {
        publication.BeginPart();
        _previous = SendInTurnAsync(_previous, addresses, publication);
    }

    private async Task SendInTurnAsync(Task previous, List<ReplyAddress> addresses, Publication publication)
    {
        await previous;
        var sending = SendAsync(addresses, publication);
        if (addresses.Count > 1)
            await sending;
    }

    private async Task SendAsync(List<ReplyAddress> addresses, Publication publication)
    {
        var isTaken = true;
        try
        {
            foreach (var address in addresses)
            {
                var exists = addresses.Count == 1 || await ReplyConsumer.SendAsync(address, content: default, session);
                if (exists)
                    exists = await ReplyConsumer.SendAsync(address, publication.Message.Bytes, session);
                if (!exists)
                    session.Node.Metrics?.DroppedReplies.Add(1);
            }
        }
        catch (Exception e)
        {
            isTaken = false;
            session.Node.Report(e);
        }

        publication.EndPart(isTaken);
    }
}
