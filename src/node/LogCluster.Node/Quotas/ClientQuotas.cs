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
/// Measures what the clients of this broker use of their quotas (KIP-13, KIP-124, KIP-612). A request locks only its own account.
/// Thread-safe.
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

    /// <summary>Until which time, in ms, the bytes that wait in <see cref="PayAsync"/> use up a quota.</summary>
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

    private QuotaImage Image => _metadata.Current.Quotas;

    internal bool IsEmpty => Image.IsEmpty;

    internal TimeProvider Time { get; }

    /// <summary>The length of one sample of a rate: <c>quota.window.size.seconds</c>.</summary>
    internal long SampleMs { get; }

    private long MonotonicMs => Time.MonotonicMs();

    /// <summary>Begins to measure the time of a request. Null while the cluster has no quota, and for the request of a node.</summary>
    /// <param name="isProduce">Nodes produce only what clients have sent, so a node's client id excuses no such request.</param>
    internal RequestUsage? BeginRequest(in Client client, bool isProduce) =>
        Image.IsEmpty || (!isProduce && IsNode(client)) ? null : new(this, client, Image.For(client.Entity, QuotaKeys.RequestTime));

    /// <summary>The same for work of a session, which has no requests. Null unless the client has a quota of request time.</summary>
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

    /// <summary>Charges bytes that the node pushes to a client, and returns for how many ms it must push no more.</summary>
    public long ChargePushed(in Client client, long bytes)
    {
        var pauseMs = FetchQuotaOf(client) is { } quota ? Charge(quota, client.Entity, bytes) : 0;
        if (pauseMs >= 1)
            _metrics?.Throttled(QuotaKeys.Consume, pauseMs);
        return int.CreateSaturating(pauseMs);
    }

    /// <summary>Charges bytes that a client has written, and mutes its connection while it is above its quota.</summary>
    public void ChargeProduced(in Client client, long bytes) =>
        ChargeAndPause(client, client.IsPaid ? null : QuotaOf(client.Sender, QuotaKeys.Produce), bytes);

    /// <summary>The same for bytes that it has read.</summary>
    public void ChargeFetched(in Client client, long bytes) => ChargeAndPause(client, FetchQuotaOf(client), bytes);

    /// <summary>
    /// The most bytes for one response: a sample's worth, so that a consumer gets an even flow instead of a large response and a long
    /// pause.
    /// </summary>
    public int FetchBytesMax(in Client client) => BytesPerSample(FetchQuotaOf(client));

    internal int BytesPerSample(Quota? quota) =>
        quota is { } limit ? (int)Math.Clamp(limit.Rate * SampleMs / 1_000, 1, int.MaxValue) : int.MaxValue;

    internal Quota? QuotaOf(in Sender sender, string key) => Image.IsEmpty ? null : Image.For(sender.Entity, key);

    /// <summary>
    /// Charges bytes that have no connection to mute, and waits until the quota covers them. A rate forgets a debt after a few samples, so
    /// each call also waits behind the earlier ones: a thousand outboxes get no more than one. A changed quota counts at once.
    /// </summary>
    /// <param name="isAbandoned">Ends the wait. It is asked once in each sample.</param>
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

    /// <summary>Returns the ms until all bytes so far have had their time. One sample's worth may pass at once.</summary>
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

    /// <summary>True while the client is above its quota for reading, through whichever connection.</summary>
    public bool IsOverFetchQuota(in Client client) => FetchQuotaOf(client) is { } quota && Charge(quota, client.Entity, amount: 0) >= 1;

    private Quota? FetchQuotaOf(in Client client) =>
        Image.IsEmpty || client.IsPaid || IsNode(client) ? null : Image.For(client.Entity, QuotaKeys.Consume);

    /// <summary>Nodes send a bare number as their client id only to controllers, so here it is the id of a client.</summary>
    internal bool IsNode(in Client client) =>
        client.ClientId is [< '0' or > '9', ..] && NodeClientIds.Contains(client.ClientId) && _authorizer.AccessOf(client).IsNode;

    private void ChargeAndPause(in Client client, Quota? quota, long bytes)
    {
        if (quota is { } limit)
            Pause(client, limit.Key, Charge(limit, client.Entity, bytes));
    }

    /// <summary>Mutes the client's connection: it starts no further request for that time (KIP-219).</summary>
    internal void Pause(in Client client, string key, double pauseMs)
    {
        if (pauseMs < 1)
            return;
        pauseMs = Math.Min(pauseMs, int.MaxValue);
        client.Connection.Mute.Extend(TimeSpan.FromMilliseconds(pauseMs));
        _metrics?.Throttled(key, pauseMs);
    }

    /// <summary>Adds to a client's use, and returns how many ms it must pause.</summary>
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
                // A refused connection does not count, or a client that retries would never get in, and would hold up all others.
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
