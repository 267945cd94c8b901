using LogCluster.Amqp10.Management;
using LogCluster.Amqp10.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Sessions;

/// <summary>The link on which a client sends management requests. Responses use the link of the same name in its session.</summary>
internal sealed class RequestLink(Session session, Attach attach) : IncomingLink(session, attach)
{
    private const int RequestBytesMax = Amqp10Framing.FrameBytesMax;

    protected override int Window => 8;

    protected override async ValueTask ProcessAsync(IncomingDelivery delivery, MessageSections sections, ReadOnlyMemory<byte> body)
    {
        if (body.Length > RequestBytesMax)
            throw AmqpException.Precondition($"a management request may have at most {RequestBytesMax} bytes");
        var responses = Session.Links.OfType<ResponseLink>().FirstOrDefault(link => link.Request.Name == Request.Name)
            ?? throw AmqpException.Precondition(
                $"a management request requires a receiver of the same link name from {Addresses.Management}"
            );
        if (delivery.Transfer is { IsSettled: false, DeliveryId: { } id })
            WriteOutcome(id, id, Descriptor.Accepted);
        await Connection.GuardAsync(async () =>
        {
            var response = await new ManagementNode(Connection).ServeAsync(sections, body);
            if (!responses.TrySend(response))
                await SendLaterAsync(responses, response);
        });
    }

    /// <summary>
    /// Sends a response once the client grants credit. The waiting response counts against the user's limits, because every link pair may
    /// buffer one.
    /// </summary>
    private async Task SendLaterAsync(ResponseLink responses, byte[] response)
    {
        const int BytesPerObject = 1_000;
        Connection.CountObjects(response.Length / BytesPerObject);
        try
        {
            while (!responses.TrySend(response) && !responses.IsClosing && !IsClosing)
                await Connection.WaitForClientAsync(() => responses.CanSend || responses.IsClosing || IsClosing);
        }
        finally
        {
            Connection.CountObjects(-(response.Length / BytesPerObject));
        }
    }
}

/// <summary>The link on which a client receives management responses, which are pre-settled.</summary>
internal sealed class ResponseLink(Session session, Attach attach) : OutgoingLink(session, attach)
{
    public bool CanSend => IsOpen && Credit > 0 && !IsCongested;

    public bool TrySend(byte[] response)
    {
        if (!CanSend)
            return false;
        Credit--;
        Send(tag: null, new(response));
        return true;
    }
}
