using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Quotas;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.KafkaApi.Requests;

/// <summary>Handles the requests of one Kafka API.</summary>
public interface IApiHandler
{
    ApiKey Key { get; }

    /// <summary>
    /// Whether the next request may start when this handler first waits. All order-dependent work must precede that wait.
    /// </summary>
    bool IsPipelined { get; }

    /// <summary>Reads the body of the request, handles it, and returns the frame of the response; null for no response.</summary>
    ValueTask<WireWriter?> RunAsync(RequestContext context, ref WireReader reader);
}

/// <summary>
/// The base class for Kafka API handlers. It decodes, authorizes and handles a request, and encodes the response. Handlers are stateless
/// between requests, and shared by concurrent connections.
/// </summary>
public abstract class ApiHandler<TRequest, TResponse> : IApiHandler
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    public ApiKey Key => TRequest.Key;

    public virtual bool IsPipelined => false;

    /// <summary>The authorization result that passes the whole request to <see cref="HandleAsync"/>.</summary>
    protected static Admission Allowed => default;

    /// <summary>The authorization result that defers all checks to <see cref="HandleAsync"/>, or to the service that it calls.</summary>
    protected static Admission CheckedByHandler => default;

    /// <summary>Checks the ACLs, and may remove denied resources from the request. Skipped for unlimited access.</summary>
    protected abstract Admission Authorize(TRequest request, RequestContext context);

    /// <summary>
    /// Describes a request's changes for the audit log, in phrases such as "deleted topic/orders". Must never include secrets.
    /// </summary>
    protected virtual IEnumerable<string> ChangesOf(TRequest request, TResponse response) => [];

    /// <summary>Rejects the whole request with the response from <c>reject</c> if there is a denial; otherwise admits it.</summary>
    protected static Admission Require(Fault? denial, Func<Fault, TResponse> reject) =>
        denial is null ? Allowed : new(reject(denial), null);

    /// <summary>Refuses the request unless the caller has CLUSTER_ACTION.</summary>
    protected static Admission RequireNode(RequestContext context, Func<Fault, TResponse> reject) =>
        Require(context.Access.Check(AclOperation.ClusterAction, Resource.Cluster), reject);

    /// <summary>Admits the request, and applies a filter that removes unauthorized entries from the response.</summary>
    protected static Admission Filter(Action<TResponse> filter) => new(null, filter);

    /// <summary>
    /// Removes the denied <paramref name="resources"/> from the request, so the handler never sees them. <paramref name="reject"/> later
    /// adds an error for each denied resource to the handler's response.
    /// </summary>
    protected static Admission Split<T>(List<T> resources, Func<T, Fault?> check, Action<TResponse, T, Fault> reject)
    {
        var results = resources.ConvertAll(resource => (Resource: resource, Denial: check(resource)));
        var denied = results.FindAll(result => result.Denial is not null);
        if (denied.Count == 0)
            return Allowed;
        resources.Clear();
        resources.AddRange(results.Where(result => result.Denial is null).Select(result => result.Resource));
        return new(null, response => denied.ForEach(result => reject(response, result.Resource, result.Denial!)));
    }

    /// <summary>Carries out the allowed part of a request. A null result sends no response.</summary>
    protected abstract ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context);

    public ValueTask<WireWriter?> RunAsync(RequestContext context, ref WireReader reader)
    {
        var body = reader;
        var request = TRequest.Read(ref reader, context.Version);
        if (reader.Error == WireError.TooManyEntries)
            throw new InvalidFrameException(
                $"A {Key} request has more than {reader.EntriesMax} entries, or many under a very long name. Send smaller requests."
            );
        if (reader.Failed)
            throw new InvalidFrameException(
                $"A request of {Key} version {context.Version} is malformed: {reader.Error} at byte {reader.Position}."
            );
        var memory = context.HoldEntriesAsync(reader.EntryCount);
        if (memory.IsCompletedSuccessfully)
            return RespondAsync(request, context);
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        context.Ordered = ended.Task;
        return RespondLaterAsync(memory, body.ReadRaw(body.Remaining), context, ended);
    }

    /// <summary>
    /// Serves a request once memory is available. Only the raw bytes are retained during the wait, so the request is decoded again. Later
    /// requests wait for this request to complete.
    /// </summary>
    private async ValueTask<WireWriter?> RespondLaterAsync(
        Task memory,
        ReadOnlyMemory<byte> body,
        RequestContext context,
        TaskCompletionSource ended
    )
    {
        try
        {
            await memory;
            var reader = new WireReader(body);
            return await RespondAsync(TRequest.Read(ref reader, context.Version), context);
        }
        finally
        {
            ended.SetResult();
        }
    }

    private async ValueTask<WireWriter?> RespondAsync(TRequest request, RequestContext context)
    {
        try
        {
            RepeatedEntries.RemoveFrom(request, context.HasManyEntries);
            if (context.Relay.Router is { } router)
                return await router.RespondAsync(this, request, context);
            if (context.FindRpc(request) is { } rpc)
                return context.Write(await context.ServeAsync(rpc), context.Version);
            var admission = Admit(request, context);
            var response = Complete(request, admission.Refusal ?? await HandleAsync(request, context), admission, context);
            return response is null ? null : context.Write(response, context.Version);
        }
        finally
        {
            context.End();
        }
    }

    /// <summary>Authorizes and handles the part of a request that an <see cref="IRequestRouter"/> leaves to this node.</summary>
    internal async ValueTask<TResponse?> ServeAsync(TRequest part, RequestContext context)
    {
        if (context.FindRpc(part) is { } rpc)
            return (TResponse)await context.ServeAsync(rpc);
        var admission = Admit(part, context);
        return Complete(part, admission.Refusal ?? await HandleAsync(part, context), admission, context);
    }

    private Admission Admit(TRequest request, RequestContext context)
    {
        var admission = context.Access.IsUnlimited ? Allowed : Authorize(request, context);
        if (!admission.IsAllowed)
            context.Connection.Activity.OnError();
        // Clients treat a denial as final, but retry after a closed connection.
        if (!admission.IsAllowed && !context.Table.Authorizer.IsReady)
            throw new InvalidFrameException(
                $"{context.Caller.Principal} is not in super.users, and this node has not loaded the ACLs yet."
            );
        return admission;
    }

    private TResponse? Complete(TRequest request, TResponse? response, Admission admission, RequestContext context)
    {
        if (response is null)
            return admission.IsAllowed ? null : throw new InvalidFrameException($"A {Key} request without a response was denied.");
        if (admission.Refusal is null)
            context.Audit(ChangesOf(request, response));
        admission.Amend?.Invoke(response);
        return response;
    }

    /// <summary>The result of authorizing a request.</summary>
    /// <param name="Refusal">If set, the rejection response to send without running the handler.</param>
    /// <param name="Amend">An optional callback that modifies the handler's response.</param>
    protected readonly record struct Admission(TResponse? Refusal, Action<TResponse>? Amend)
    {
        public bool IsAllowed => Refusal is null && Amend is null;

        /// <summary>Applies another authorization rule, unless the request is already rejected.</summary>
        public Admission Then(Func<Admission> rule)
        {
            if (Refusal is not null)
                return this;
            var next = rule();
            return next with { Amend = Amend + next.Amend };
        }
    }
}

/// <summary>
/// A request in progress. Owns the frame that the request's slices point into, and the memory of its decoded entries. Both are released
/// when the response is ready. A handler that waits, and no longer needs the bytes, calls <see cref="ReleaseRequest"/> earlier.
/// </summary>
/// <param name="table">The APIs of the listener that the request came to.</param>
#pragma warning disable CA1001 // Only the dispatcher may end a request, so it calls End and no handler can dispose it.
public sealed class RequestContext(
    ApiTable table,
    ApiKey api,
    RequestHeader header,
    Connection connection,
    Caller caller,
    PooledBuffer frame
) : IRpcCarrier
#pragma warning restore CA1001
{
    /// <summary>The number of decoded entries up to which a request is charged only for its bytes. Typical requests have fewer.</summary>
    private const int UncountedEntriesMax = 256;

    /// <summary>The estimated coordinator or controller time per request entry, which is charged to the client's request quota.</summary>
    private const int EntryMicroseconds = 2;

    private static readonly string[] ApiNames =
    [
        .. Enumerable.Range(0, (int)Enum.GetValues<ApiKey>()[^1] + 1).Select(key => ((ApiKey)key).ToString()),
    ];

    private readonly int _correlationId = header.CorrelationId;
    private EntryMemory? _entries;

    public ApiTable Table { get; } = table;

    public ApiKey Api { get; } = api;

    /// <summary>The name of the API, or of the internal call that the request carries, for metrics and the audit log.</summary>
    public string Name { get; private set; } = ApiNames[(int)api];

    public short Version { get; } = header.RequestApiVersion;

    public string? ClientId { get; } = header.ClientId;

    public Connection Connection { get; } = connection;

    /// <summary>
    /// The user and host that sent the request. For a forwarded request, this is the original client rather than the forwarding broker.
    /// </summary>
    public Caller Caller { get; } = caller;

    /// <summary>The sender's identity, in the form that the node's services accept.</summary>
    public Client Client => new(Caller, ClientId, Name, Connection) { IsPaid = Relay.IsSplit };

    internal RequestRelay Relay { get; init; }

    /// <summary>Cancelled when a gateway wants the response of a waiting fetch now.</summary>
    internal CancellationToken EarlyCompletion => Relay.EarlyCompletion?.Token ?? default;

    /// <summary>The sender's identity for the audit log, including the forwarding broker, if any.</summary>
    public Sender Sender =>
        new(Caller, ClientId, ReferenceEquals(Caller, Connection.Caller) ? Name : $"{Name}, forwarded by {Connection.Caller}");

    public Access Access => Table.Authorizer.AccessOf(Client);

    /// <summary>The caller, client id and API version that accompany the request when it is forwarded to the controller.</summary>
    public ClientCall Call => new(Caller, ClientId, Version);

    public Requester Requester => new(Caller, ClientId ?? "", change => Audit([change]));

    /// <summary>
    /// The task that must complete before the connection's next request starts. A pipelined handler that waits before appending must set
    /// this property first.
    /// </summary>
    public Task Ordered { get; set; } = Task.CompletedTask;

    /// <summary>
    /// Charges the time of the request to its client's quota. Null while the cluster has no quota, and for requests of nodes.
    /// </summary>
    public RequestUsage? Usage { get; set; }

    /// <summary>The size of the request on the wire.</summary>
    public int RequestBytes => frame.Length;

    /// <summary>Waits until the frame's budget grants memory for <c>count</c> decoded entries and their results.</summary>
    public Task HoldEntriesAsync(int count)
    {
        if (count <= UncountedEntriesMax)
            return Task.CompletedTask;
        Usage?.Charge(TimeSpan.FromMicroseconds((long)count * EntryMicroseconds));
        // The entries of an internal call replace the few of its carrier.
        _entries?.Dispose();
        return (_entries = new(count)).AcquireAsync(frame);
    }

    int IRpcCarrier.EntriesMax => Table.EntriesMax;

    internal bool HasManyEntries => _entries is not null;

    /// <summary>
    /// Moves the decoded entries to the budget for waiting requests. Returns false if that budget is full. The entries then hold memory
    /// that other requests need, so the client must not control the wait time.
    /// </summary>
    public bool TryBudgetWait() =>
        _entries is null || Table.WaitingBudget is not { } waiting || _entries.TryMoveTo(waiting.ShareOf(Caller.Principal));

    /// <summary>
    /// Returns a buffer for bytes of the frame that outlive it. If the budget for waiting requests is full, the buffer takes the place of
    /// the frame in the request budget, which delays the user's later requests.
    /// </summary>
    public PooledBuffer RentForWait(int bytes)
    {
        if (Table.WaitingBudget?.ShareOf(Caller.Principal) is { } waiting && waiting.TryAcquire(bytes))
            return new(bytes, waiting);
        frame.Budget?.Charge(bytes);
        return new(bytes, frame.Budget);
    }

    /// <summary>Releases the frame before a wait. The decoded entries remain charged to a budget.</summary>
    public void ReleaseRequest()
    {
        frame.Dispose();
        TryBudgetWait();
    }

    /// <summary>
    /// Returns the internal call that a request carries. Null also for a call that this listener does not serve: as in Kafka, the API
    /// handler then ignores the tagged fields.
    /// </summary>
    internal IncomingRpc? FindRpc(IRequest request) =>
        IncomingRpc.Find(request) is { } rpc && Table.Rpc?.Find(rpc.Id) is not null ? rpc : null;

    /// <summary>Serves an internal call, and returns the Kafka response that carries its result.</summary>
    internal async ValueTask<IMessage> ServeAsync(IncomingRpc rpc)
    {
        Name = Table.Rpc!.Find(rpc.Id)!.Name;
        return rpc.WriteResponse(await Table.Rpc.ServeAsync(rpc, this));
    }

    internal void End()
    {
        frame.Dispose();
        _entries?.Dispose();
    }

    public void Audit(IEnumerable<string> changes)
    {
        foreach (var change in changes)
            Table.Authorizer.Audit.Changed(Caller, Sender.Request, change);
    }

    /// <summary>
    /// Encodes a response frame. Its version matches the request, except for an ApiVersions request of an unknown version.
    /// </summary>
    public WireWriter Write<TResponse>(TResponse response, short version)
        where TResponse : IMessage
    {
        if (Usage is not null && response is IThrottledResponse throttled)
            throttled.ThrottleTimeMs = Usage.Complete(throttled.ThrottleTimeMs);
        var writer = Frame.Begin();
        ResponseHeader.Write(writer, Api, version, _correlationId);
        response.Write(writer, version);
        return writer;
    }
}
