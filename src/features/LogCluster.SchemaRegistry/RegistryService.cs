using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using LogCluster.SchemaRegistry.Calls;
using LogCluster.SchemaRegistry.Log;
using LogCluster.SchemaRegistry.State;
using LogCluster.StateMachines;
using Microsoft.Extensions.Logging;

namespace LogCluster.SchemaRegistry;

/// <summary>
/// The schema registry of one broker. It evaluates each request on its local cache, and forwards only changes to the leader of
/// <c>_schemas</c>, which evaluates them again. Thread-safe.
/// </summary>
public sealed partial class RegistryService
{
    private const string AuditName = "schema registry";
    private const int LanesMax = 4;

    /// <summary>The peak memory needed to evaluate one request.</summary>
    private const int LaneBytes = 64 << 20;

    /// <summary>
    /// The minimum interval between attempts to retire a deleted schema id. Attempts fail while another registry is running.
    /// </summary>
    private const int RetirementIntervalMs = 10_000;

    private const int LoggedBytesMax = 1_000;

    /// <summary>The request timeout: longer than a failover, and shorter than client timeouts.</summary>
    private const int TimeoutMs = 15_000;

    private static readonly RetryPolicy RequestRetries = new(FirstPauseMs: 20, DoubledPauseMsMax: 500);

    private static readonly RegistryReply Unconfirmed = RegistryReply.Failure(
        RegistryError.TimedOut,
        $"The leader of {RegistryCall.Topic} has not confirmed the change. It may still take effect."
    );

    private readonly MemoryBudget _bodies = new("calls of the registry", 8L * RegistryCall.BodyBytesMax);
    private readonly RegistryContext _node;
    private readonly SchemaCache _cache;
    private readonly SchemaWriter _writer;
    private readonly ParsedSchemas _parsed;
    private readonly Counter<long>? _calls;

    /// <summary>
    /// The locks (lanes) that limit concurrent expensive requests, to bound thread and memory use. Each user maps to one lane.
    /// </summary>
    private readonly AsyncLock[] _lanes;

    /// <summary>Per-user locks, so that each user has at most one request queued for its lane.</summary>
    private readonly ConcurrentDictionary<Principal, AsyncLock> _users = new();

    private long _nextRetirementMs = long.MinValue;

    internal RegistryService(RegistryContext node)
    {
        var meter = node.Host.Node.Meter;
        _node = node;
        _lanes = [.. Enumerable.Range(0, (int)Math.Clamp(node.Memory.LimitBytes / LaneBytes, 1, LanesMax)).Select(_ => new AsyncLock())];
        _cache = new(node);
        _writer = new(node, _cache);
        _parsed = new(node.Memory, node.Time);
        _calls = meter?.CreateCounter<long>("logcluster.registry.calls", null, "Schema registry requests, by HTTP status.");
        _calls?.Add(0, LabelOf(200));
        meter?.CreateObservableGauge(
            "logcluster.registry.schemas",
            () => (long)(_cache.Published?.Ids.Count ?? 0),
            null,
            "Schemas in this node's registry cache, as of its last request."
        );
    }

    /// <inheritdoc cref="ISchemaGuard.RunInTurnAsync"/>
    public async Task<T> RunInTurnAsync<T>(Principal user, Func<T> work)
    {
        using var ofUser = await _users.GetOrAdd(user, _ => new()).AcquireAsync();
        using var turn = await _lanes[KeyPartitioner.PartitionOf(user.Name, _lanes.Length)].AcquireAsync();
        await Task.Yield();
        return work();
    }

    public ISchemaCheck CheckFor(string topic, SchemaDemand demand, Caller? producer) =>
        new SchemaCheck(
            topic,
            demand,
            producer is null ? null : new(_node.Services.Authorizer, producer, AuditName),
            _cache.UseRecent(),
            _parsed
        );

    /// <summary>Loads all schemas registered before this call. Returns false if the topic is currently unreadable.</summary>
    public async Task<bool> TryRefreshAsync() => await ReadNewestAsync() is not null;

    /// <summary>
    /// Serves a request with the caller's permissions. Retries during a failover, and returns expected failures as error responses.
    /// </summary>
    /// <param name="isForwarded">Whether another node forwarded the request here as the leader. That node handles retries.</param>
    public async Task<RegistryReply> ServeAsync(Caller caller, RegistryCall call, bool isForwarded)
    {
        if (call.Body.Length > RegistryCall.BodyBytesMax || call.Target.Length > RegistryCall.TargetLengthMax)
            return RegistryReply.TooLarge;
        var share = _bodies.ShareOf(caller.Principal);
        if (!share.TryAcquire(call.Body.Length))
            return RegistryReply.Busy;
        try
        {
            return isForwarded ? await CommitAsync(caller, call, decided: null) : await ServeWithRetriesAsync(caller, call);
        }
        finally
        {
            share.Release(call.Body.Length);
        }
    }

    private async Task<RegistryReply> ServeWithRetriesAsync(Caller caller, RegistryCall call)
    {
        await PayAsync(caller, call.Body.Length);
        RegistryReply? reply = null;
        await _node.RetryAsync(RequestRetries, _node.MonotonicMs + TimeoutMs, async () =>
        {
            reply = await TryServeAsync(caller, call) ?? reply;
            // A second attempt to delete "latest" could delete another version.
            return reply is { } result && (!IsUnconfirmed(result) || call.Method == "DELETE");
        });
        reply ??= RegistryReply.Failure(
            RegistryError.StoreFailed,
            _node.Topic is null
                ? $"{RegistryCall.Topic} cannot be created. It requires as many brokers as offsets.topic.replication.factor specifies."
                : $"This node cannot read {RegistryCall.Topic} from its leader."
        );
        _calls?.Add(1, LabelOf(reply.Value.Status));
        if (
            reply is { Status: not 200, Body: var body }
            && call.Method == "POST"
            && CallContext.PathOf(call) is ["subjects", var subject, "versions"]
        )
        {
            var (name, response) = (Excerpt.Of(subject), Encoding.UTF8.GetString(body.Span[..Math.Min(body.Length, LoggedBytesMax)]));
            LogSchemaRejected(_node.LogOf(LogArea.Node), name, caller.Principal, response);
        }

        return reply.Value;
    }

    /// <summary>
    /// Returns the backup's records that this registry lacks, and the offset at which to append them. Throws
    /// <see cref="InvalidDataException"/> on an id conflict or insufficient memory, and <see cref="IOException"/> while the topic is
    /// unreadable.
    /// </summary>
    public async Task<(List<StateRecord> Records, long Offset)> FindMissingAsync(SavedSchemas saved)
    {
        var state = await ReadNewestAsync() ?? throw new IOException($"{RegistryCall.Topic} cannot be read");
        var records = saved.FindMissing(state);
        return
            records is []
            || state.SizeBytes + records.Sum(record => StateBuilder.MemoryOf(record.Value!.Value.Length)) <= _parsed.StateBytesMax
            ? (records, state.NextOffset)
            : throw new InvalidDataException("the schemas do not fit into the memory of the nodes");
    }

    /// <summary>Tries to create <c>_schemas</c> if it is missing. The caller must check the metadata for the result.</summary>
    public Task TryCreateTopicAsync() => _writer.TryCreateTopicAsync();

    /// <summary>Commits restored records on the leader, unless the log has grown past the offset. Returns false on failure.</summary>
    public async Task<bool> TryRestoreAsync(List<StateRecord> records, long offset) =>
        await _writer.HasRivalAsync() == false && await _writer.TryCommitAsync(state => state.NextOffset == offset ? records : []);

    private static KeyValuePair<string, object?> LabelOf(int status) => new("status", $"{status}");

    /// <summary>Charges the request body to the produce quota. Throttling ends before a client would time out and retry.</summary>
    private ValueTask PayAsync(Caller caller, int bodyBytes)
    {
        var deadlineMs = _node.MonotonicMs + TimeoutMs;
        return bodyBytes == 0
            ? default
            : _node.Services.Quotas.PayAsync(new(caller, ClientId: null, AuditName), QuotaKeys.Produce, bodyBytes, () =>
                _node.MonotonicMs > deadlineMs
            );
    }

    private static bool IsUnconfirmed(RegistryReply reply) => reply.Body.Span.SequenceEqual(Unconfirmed.Body.Span);

    private async Task<RegistryState?> ReadNewestAsync() =>
        !_node.Failpoints.RefreshesBeforeReading && _cache.Published is { } cached ? cached
        : await _writer.IsTopicAbsentAsync() ? new StateBuilder().Build(nextOffset: 0)
        : await _cache.RefreshAsync();

    private CallContext Open(Caller caller, RegistryCall call, RegistryState state) =>
        new(call, new(_node.Services.Authorizer, caller, AuditName), state, _parsed) { ClusterId = _node.Services.ClusterId };

    private async Task<RegistryReply> DecideAsync(Caller caller, CallContext context) =>
        RegistryApi.IsCheap(context)
            ? RegistryApi.Decide(context)
            : await RunInTurnAsync(caller.Principal, () => RegistryApi.Decide(context));

    /// <summary>Makes one attempt to serve a request. Returns null if the topic cannot be read or created.</summary>
    private async Task<RegistryReply?> TryServeAsync(Caller caller, RegistryCall call)
    {
        // So consumers continue while the topic has no leader.
        if (
            _cache.UseRecent() is { } recent
            && Open(caller, call, recent) is var quick
            && RegistryApi.IsLasting(quick)
            && await DecideAsync(caller, quick) is { Status: 200 } found
        )
            return found;
        if (_writer.TopicFault is { } fault)
            return RegistryReply.Failure(RegistryError.StoreFailed, fault);
        if (await ReadNewestAsync() is not { } state)
            return null;
        if (state.Unretired is not null)
            BeginRetirement(caller);
        var context = Open(caller, call, state);
        var reply = await DecideAsync(caller, context);
        if (reply.Status != 200 || context.Records is [])
            return reply;
        await _writer.TryCreateTopicAsync();
        return _node.Topic is null
            ? null
            : await _node.Calls.CallAsync(
                RegistryContext.Source,
                () => CommitAsync(caller, call, (context, reply)),
                leader => ForwardAsync(leader, caller, call),
                Unconfirmed
            );
    }

    /// <summary>
    /// Triggers retirement of the highest deleted schema id by sending the leader a no-op request. Every commit retires that id.
    /// </summary>
    private void BeginRetirement(Caller caller)
    {
        var (monotonicMs, call) = (_node.MonotonicMs, new RegistryCall("GET", "/"));
        if (monotonicMs < Volatile.Read(ref _nextRetirementMs))
            return;
        Volatile.Write(ref _nextRetirementMs, monotonicMs + RetirementIntervalMs);
        _node
            .Calls.CallAsync(
                RegistryContext.Source,
                () => CommitAsync(caller, call, decided: null),
                leader => ForwardAsync(leader, caller, call),
                Unconfirmed
            )
            .OnFailure(failure => _node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "schemas", failure));
    }

    /// <summary>Evaluates and commits a change on the leader. Rejects the change while another registry is running.</summary>
    /// <param name="decided">An earlier evaluation, which is reused if the log has not grown.</param>
    private async Task<RegistryReply> CommitAsync(Caller caller, RegistryCall call, (CallContext Context, RegistryReply Reply)? decided)
    {
        if (await _writer.HasRivalAsync() is not { } hasRival)
            return Unconfirmed;
        if (hasRival)
            return RegistryReply.Failure(
                RegistryError.NotPermitted,
                $"Another registry is still running: the group {_node.Config.SchemaRegistryGroupId} has members. Stop it first."
            );
        var (context, reply) = (decided?.Context, decided?.Reply ?? Unconfirmed);
        var isCommitted = await _writer.TryCommitAsync(state =>
        {
            if (context is null || (context.State != state && _node.Failpoints.ReevaluatesOnLatestState))
            {
                context = Open(caller, call, state);
                reply = RegistryApi.Decide(context);
            }

            if (reply.Status != 200)
                return [];
            return state.Unretired is { } deleted ? [RegistryRecords.Retire(deleted), .. context.Records] : context.Records;
        });
        if (!isCommitted)
            return Unconfirmed;
        if (reply.Status == 200 && context!.Records.Count > 0)
            _node.Services.Authorizer.Audit.Changed(caller, AuditName, context.Change);
        await _cache.RefreshAsync();
        return reply;
    }

    private async Task<RegistryReply> ForwardAsync(NodeId leader, Caller caller, RegistryCall call)
    {
        var result = await _node.Calls.RpcTo(leader).CallAsync(RpcCalls.ForwardToRegistry, HttpCalls.Of(call, $"{caller}"));
        var reply = result.ToRegistryReply();
        if (reply.Status == 200)
            await _cache.RefreshAsync();
        return reply.Status != 0
            ? reply
            : RegistryReply.Failure(
                RegistryError.ForwardingFailed,
                $"Broker {leader} leads {RegistryCall.Topic}, but has no {RegistryCall.ListenerKey}."
            );
    }

    [LoggerMessage(
        EventId = EventIds.SchemaRejected,
        Level = LogLevel.Warning,
        Message = "Rejected a schema registration for subject {Resource} from {Principal}: {Reason}"
    )]
    private static partial void LogSchemaRejected(ILogger logger, string resource, Principal principal, string reason);
}
