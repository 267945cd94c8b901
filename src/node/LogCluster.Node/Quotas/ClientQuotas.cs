using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Quotas;

/// <summary>
/// Measures and enforces client quotas on this broker (KIP-13, KIP-124, KIP-612). A request locks only its own account. Thread-safe.
/// </summary>
public sealed class ClientQuotas : IConnectionRates
{
    private readonly Lock _lock = new();
    private readonly MetadataCache _metadata;
    private readonly LiveConfig _live;
    private readonly Authorizer _authorizer;
    private readonly QuotaMetrics? _metrics;
    private readonly QuotaAccounts<SampledRate> _accounts;
    private readonly SampledRate _connections;

    /// <summary>
    /// For each account, the monotonic time in milliseconds until which the bytes waiting in <see cref="PayAsync"/> reserve the quota.
    /// </summary>
    private readonly QuotaAccounts<StrongBox<(Quota Quota, double UntilMs)>> _reserved = new(
        () => new(),
        (reserved, monotonicMs) => reserved.Value.UntilMs < monotonicMs
    );

    public ClientQuotas(MetadataCache metadata, LiveConfig live, Authorizer authorizer, TimeProvider time, QuotaMetrics? metrics)
    {
        _metadata = metadata;
        _live = live;
        _authorizer = authorizer;
        _metrics = metrics;
        Time = time;
        var samples = live.Current.QuotaWindowNum;
        SampleMs = live.Current.QuotaWindowSizeSeconds * 1_000L;
        _accounts = new(
            () => new(samples, SampleMs),
            (rate, monotonicMs) =>
            {
                lock (rate)
                    return rate.IsIdle(monotonicMs);
            }
        );
        _connections = new(samples, SampleMs);
    }

    /// <summary>Names the throttled clients; null to log none.</summary>
    public ThrottleLog? Log { get; init; }

    private QuotaImage Image => _metadata.Current.Quotas;

    internal bool IsEmpty => Image.IsEmpty;

    internal TimeProvider Time { get; }

    /// <summary>The length of one quota sample window in milliseconds (<c>quota.window.size.seconds</c>).</summary>
    internal long SampleMs { get; }

    private long MonotonicMs => Time.MonotonicMs();

    /// <summary>
    /// Starts measuring a request's processing time. Returns null if the cluster has no quotas or a node sent the request.
    /// </summary>
    /// <param name="isProduce">Produce requests are measured even with a node's client id, because nodes produce only client data.</param>
    internal RequestUsage? BeginRequest(in Client client, bool isProduce) =>
        Image.IsEmpty || (!isProduce && IsNode(client)) ? null : new(this, client, Image.For(client.Entity, QuotaKeys.RequestTime));

    /// <summary>
    /// Starts measuring the work of a session protocol, which has no requests. Returns null if the client has no request time quota.
    /// </summary>
    public RequestUsage? BeginWork(in Client client) =>
        QuotaOf(client.Sender, QuotaKeys.RequestTime) is { } quota ? new(this, client, quota) : null;

    /// <summary>Charges background work to a user's request time quota, and returns for how many ms that work must pause.</summary>
    public long ChargeWork(string user, TimeSpan work)
    {
        var entity = new QuotaEntity(user, ClientId: "");
        if (Image.IsEmpty || Image.For(entity, QuotaKeys.RequestTime) is not { } percent)
            return 0;
        var pauseMs = Charge(percent with { Rate = percent.Rate * RequestUsage.TicksPerPercent }, entity, work.Ticks);
        if (pauseMs >= 1)
            _metrics?.Throttled(QuotaKeys.RequestTime, pauseMs);
        return int.CreateSaturating(pauseMs);
    }

    /// <summary>Charges bytes pushed to a client to its fetch quota. Returns how many milliseconds deliveries must pause.</summary>
    public long ChargePushed(in Client client, long bytes)
    {
        var pauseMs = FetchQuotaOf(client) is { } quota ? Charge(quota, client.Entity, bytes) : 0;
        if (pauseMs >= 1)
            OnThrottled(client, QuotaKeys.Consume, pauseMs);
        return int.CreateSaturating(pauseMs);
    }

    /// <summary>Charges bytes that a client has written, and mutes its connection while it is above its quota.</summary>
    public void ChargeProduced(in Client client, long bytes) =>
        ChargeAndPause(client, client.IsPaid ? null : QuotaOf(client.Sender, QuotaKeys.Produce), bytes);

    /// <summary>Charges bytes that a client has fetched, and mutes its connection while it exceeds its quota.</summary>
    public void ChargeFetched(in Client client, long bytes) => ChargeAndPause(client, FetchQuotaOf(client), bytes);

    /// <summary>
    /// Returns the size limit for a fetch response: the quota of one sample window. A throttled consumer then receives a steady flow
    /// instead of a large response and a long pause.
    /// </summary>
    public int FetchBytesMax(in Client client) => BytesPerSample(FetchQuotaOf(client));

    internal int BytesPerSample(Quota? quota) =>
        quota is { } limit ? (int)Math.Clamp(limit.Rate * SampleMs / 1_000, 1, int.MaxValue) : int.MaxValue;

    internal Quota? QuotaOf(in Sender sender, string key) => Image.IsEmpty ? null : Image.For(sender.Entity, key);

    /// <summary>
    /// Charges bytes that have no connection to mute, and waits until the quota allows them. A sampled rate forgets excess usage after a
    /// few windows, so each call also queues behind earlier calls. Many outboxes thus get no more throughput than one. Quota changes also
    /// apply to waiting calls.
    /// </summary>
    /// <param name="isAbandoned">Ends the wait when it returns true. It is polled once per sample window.</param>
    public async ValueTask PayAsync(Sender sender, string key, long bytes, Func<bool> isAbandoned)
    {
        while (QuotaOf(sender, key) is { } quota)
        {
            var pauseMs = Math.Max(Charge(quota, sender.Entity, bytes), Reserve(quota, sender.Entity, bytes));
            if (pauseMs >= 1)
                _metrics?.Throttled(key, pauseMs);
            for (; QuotaOf(sender, key) == quota; pauseMs -= SampleMs)
            {
                if (pauseMs < 1 || isAbandoned())
                    return;
                await Task.Delay(TimeSpan.FromMilliseconds(Math.Min(pauseMs, SampleMs)), Time);
            }
        }
    }

    /// <summary>
    /// Reserves quota for the bytes after all earlier reservations, and returns the milliseconds to wait. A burst of one sample window
    /// passes immediately.
    /// </summary>
    private double Reserve(Quota quota, QuotaEntity client, long bytes)
    {
        lock (_lock)
        {
            var monotonicMs = MonotonicMs;
            var reserved = _reserved.Open(quota, client, monotonicMs);
            var fromMs = reserved.Value.Quota == quota ? Math.Max(reserved.Value.UntilMs, monotonicMs) : monotonicMs;
            reserved.Value = (quota, fromMs + (bytes * 1_000 / quota.Rate));
            return reserved.Value.UntilMs - monotonicMs - SampleMs;
        }
    }

    /// <summary>Returns whether the client exceeds its fetch quota, across all its connections.</summary>
    public bool IsOverFetchQuota(in Client client) => FetchQuotaOf(client) is { } quota && Charge(quota, client.Entity, amount: 0) >= 1;

    private Quota? FetchQuotaOf(in Client client) =>
        Image.IsEmpty || client.IsPaid || IsNode(client) ? null : Image.For(client.Entity, QuotaKeys.Consume);

    /// <summary>
    /// Returns whether the sender is a cluster node. A numeric client id does not count, because nodes send such ids only to controllers.
    /// </summary>
    internal bool IsNode(in Client client) =>
        client.ClientId is [< '0' or > '9', ..] && NodeClientIds.Contains(client.ClientId) && _authorizer.AccessOf(client).IsNode;

    private void ChargeAndPause(in Client client, Quota? quota, long bytes)
    {
        if (quota is { } limit)
            Pause(client, limit.Key, Charge(limit, client.Entity, bytes));
    }

    /// <summary>Mutes the client's connection, so that no further request starts during the throttle time (KIP-219).</summary>
    internal void Pause(in Client client, string key, double pauseMs)
    {
        if (pauseMs < 1)
            return;
        pauseMs = Math.Min(pauseMs, int.MaxValue);
        client.Connection.Mute.Extend(TimeSpan.FromMilliseconds(pauseMs));
        OnThrottled(client, key, pauseMs);
    }

    private void OnThrottled(in Client client, string key, double pauseMs)
    {
        _metrics?.Throttled(key, pauseMs);
        client.Connection.Activity.OnThrottled(int.CreateSaturating(pauseMs));
        Log?.Report(client, key);
    }

    /// <summary>Records a client's quota usage, and returns its throttle time in milliseconds.</summary>
    internal double Charge(Quota quota, QuotaEntity client, long amount)
    {
        var monotonicMs = MonotonicMs;
        var rate = _accounts.Open(quota, client, monotonicMs);
        lock (rate)
        {
            rate.Record(amount, monotonicMs);
            return rate.ExcessMs(quota.Rate, monotonicMs);
        }
    }

    public (string? Refusal, TimeSpan Pause) Admit(string address)
    {
        var client = new QuotaEntity(Ip: address);
        var ofAddress = Image.IsEmpty ? null : Image.For(client, QuotaKeys.Connections);
        var ofAll = _live.Current.MaxConnectionCreationRate;
        if (ofAddress is null && ofAll == int.MaxValue)
            return default;
        lock (_lock)
        {
            var monotonicMs = MonotonicMs;
            if (ofAddress is { } quota)
            {
                // A rejected connection does not count. Otherwise a retrying client would never be admitted, and would block all others.
                var rate = _accounts.Open(quota, client, monotonicMs);
                lock (rate)
                {
                    if (rate.ExcessMs(quota.Rate, monotonicMs, further: 1) > 0)
                    {
                        _metrics?.Throttled(QuotaKeys.Connections, pauseMs: 0);
                        return ($"its address has exceeded its {QuotaKeys.Connections}", TimeSpan.Zero);
                    }

                    rate.Record(1, monotonicMs);
                }
            }

            _connections.Record(1, monotonicMs);
            var pauseMs = Math.Min(_connections.ExcessMs(ofAll, monotonicMs), SampleMs);
            if (pauseMs > 0)
                _metrics?.Throttled(QuotaKeys.Connections, pauseMs);
            return (null, TimeSpan.FromMilliseconds(pauseMs));
        }
    }
}
