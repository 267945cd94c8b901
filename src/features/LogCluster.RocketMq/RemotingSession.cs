using LogCluster.Core.Buffers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;
using LogCluster.Security.Sasl;

namespace LogCluster.RocketMq;

/// <summary>
/// Reads the requests of one connection. It verifies each signature, reserves memory, and starts the handler. Handlers start in request
/// order, and respond in any order. A request holds its memory until its response is sent, so a client that does not read is not read.
/// </summary>
internal sealed class RemotingSession(RocketMqContext node, RemotingClient client, RequestTable handlers, Action onEnded) : IFrameSession
{
    /// <summary>The estimated memory of a request without its frame.</summary>
    private const int OverheadBytes = (2 << 10) + QueueReader.UnreservedBytes;

    private const int LingerMs = 200;
    private const int PullsMax = 20_000;
    private const int UnsentBytesMax = 8 << 20;

    /// <summary>The memory of this connection's open requests, excluding pulls. It is far smaller than the pool that they share.</summary>
    private readonly MemoryBudget _open = new("connection", Math.Min(16 << 20, node.Budgets.Requests.LimitBytes / 8));

    private int _pullCount;

    private Connection Connection => client.Connection;

    public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
    {
        var command = CommandCodec.Read(frame);
        if (command.IsResponse)
        {
            client.Complete(command.Id, command);
            return;
        }

        await AuthenticateAsync(command);
        client.OnRequest(command);
        var handler = handlers[(RequestCode)command.Code];
        var request = new Request(node, client, command, handler.Name);
        try
        {
            await WaitForRoomAsync();
            if (IsPull(command) && _pullCount >= PullsMax)
                throw new RemotingException(ResponseCode.Unavailable, $"A connection may have at most {PullsMax} open pulls.");
            await request.AdmitAsync(OverheadBytes + (2L * frame.Length), IsPull(command));
        }
        catch (RemotingException e)
        {
            await RespondAsync(command, Reject(command, e));
            return;
        }
        catch (OperationCanceledException e)
        {
            throw new IOException("The connection was closed while its request waited for memory.", e);
        }

        command.Body = command.Body.ToArray();
        _ = ServeAsync(request, handler);
    }

    public void OnEnded() => onEnded();

    private static bool IsPull(Command command) => (RequestCode)command.Code is RequestCode.Pull or RequestCode.LitePull;

    /// <summary>Verifies a signature. The Go client signs no name server request, so those reads run as the anonymous user.</summary>
    private async ValueTask AuthenticateAsync(Command command)
    {
        // Without an authorizer, no ACL could keep a stranger from listing all names.
        var isNameServerRead =
            (RequestCode)command.Code is RequestCode.GetRoute
            || ((RequestCode)command.Code is RequestCode.ListTopics && node.Services.Authorizer.Policy is not null);
        if (isNameServerRead && client.IsUnauthenticated && command.Optional(Signature.AccessKeyField) is null)
            return;
        var outcome = await Connection.VerifySignatureAsync(command.Optional(Signature.AccessKeyField) ?? "", command.IsSignedWith);
        if (outcome is LoginOutcome.Admitted or LoginOutcome.NotRequired)
            return;
        var rejection =
            outcome == LoginOutcome.Withheld
                ? new RemotingException(ResponseCode.Unavailable, AuthenticationThrottle.RetryAdvice)
                : new(ResponseCode.NoPermission, "Authentication failed: each request requires the signature of a valid access key.");
        await RespondAsync(command, Reject(command, rejection));
        // Closing a socket with unread requests resets it, which can discard the response.
        await node.PauseAsync(LingerMs);
        throw new IOException(rejection.Message);
    }

    private async ValueTask WaitForRoomAsync()
    {
        if (Connection.Mute.IsOn)
            await Connection.Mute.WaitAsync(Connection);
        if (Connection.UnsentBytes > UnsentBytesMax)
            await Connection.WaitUntilSentAsync();
        await _open.AcquireAsync(0, cancellation: Connection.Closing);
    }

    private async Task ServeAsync(Request request, RequestHandler handler)
    {
        var pulls = IsPull(request.Command) ? 1 : 0;
        var handling = HandleAsync(request, handler);
        // By now the handler has usually decompressed its messages.
        var bytes = pulls == 0 ? request.ReservedBytes : 0;
        Interlocked.Add(ref _pullCount, pulls);
        _open.Charge(bytes);
        try
        {
            await RespondAsync(request.Command, await handling);
        }
        catch (Exception e)
        {
            if (e is not OperationCanceledException || !client.IsClosed)
                node.Report(e);
            Connection.Dispose();
        }
        finally
        {
            request.Dispose();
            Interlocked.Add(ref _pullCount, -pulls);
            _open.Release(bytes);
        }
    }

    private async Task<Command?> HandleAsync(Request request, RequestHandler handler)
    {
        try
        {
            if (node.Image.FindObstacle(ReleaseLevel.V012) is { } obstacle)
                throw new RemotingException(ResponseCode.Unavailable, $"The RocketMQ protocol is unavailable, because {obstacle}.");
            var response = await handler.HandleAsync(request);
            node.Metrics.OnRequest((RequestCode)request.Command.Code, (ResponseCode)response.Code);
            return response;
        }
        catch (RemotingException e)
        {
            return Reject(request.Command, e);
        }
    }

    /// <summary>Returns the response to a failed request, and logs the error if that response cannot tell it to the client.</summary>
    private Command? Reject(Command request, RemotingException error)
    {
        var code = (RequestCode)request.Code;
        node.Metrics.OnRequest(code, error.Code);
        Connection.Activity.OnError();
        var response = request.IsOneWay ? null : request.Dialect.FailureOf(code, error);
        if (response?.Code == (int)error.Code)
            return response;
        // Clients repeat their commits every five seconds.
        if (code != RequestCode.CommitOffset || error.Code is not (ResponseCode.Unavailable or ResponseCode.TopicNotFound))
            node.Logger.LogRocketMqRequestDropped($"{code}", $"{Connection.Caller.Principal}", $"{Connection.Remote}", error.Message);
        return response;
    }

    private async ValueTask RespondAsync(Command request, Command? response)
    {
        if (response is null || request.IsOneWay)
            return;
        (response.Id, response.IsBinary, response.Version) = (request.Id, request.IsBinary, request.Version);
        await Connection.PushAsync(CommandCodec.Write(response));
    }
}
