using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using LogCluster.Tiering.Segments;
using Microsoft.Extensions.Logging;

namespace LogCluster.Tiering.Objects;

/// <summary>
/// Verifies that this broker uses the cluster's object store, by reading a marker object whose id is in the cluster metadata
/// (docs/internals/tiering.md#store-identity). Uploads, remote deletions and local retention require <see cref="IsVerified"/>. Thread-safe;
/// started and stopped once.
/// </summary>
public sealed partial class StoreIdentity(FeatureRuntime node, Bucket bucket, SegmentCatalog catalog)
{
    /// <summary>The number of partitions whose newest segment must exist before a store is adopted.</summary>
    private const int SampleCount = 32;

    /// <summary>
    /// The maximum age of a sampled segment relative to the newest. Older segments prove nothing, because lifecycle rules can expire
    /// objects after a day.
    /// </summary>
    private const long SampleAgeMsMax = 12 * 60 * 60 * 1_000;

    /// <summary>
    /// The number of failed attempts that are not reported, because metadata is briefly unavailable during startup and failover.
    /// </summary>
    private const int QuietAttempts = 6;

    private const int RetryMsMin = 100;
    private const int RetryMsMax = 3_000;
    private const int CheckIntervalMsMax = 30_000;

    private readonly AsyncSignal _wakes = new(node.Time);
    private readonly Random _random = node.Runtime.OwnRandom();
    private readonly ILogger _logger = node.LogOf(LogArea.Storage);
    private volatile Recorded _recorded = new(null, IsInUse: false);
    private volatile string? _verifiedId;
    private volatile string? _problem;

    // Owned by the loop.
    private string? _candidateId;
    private string? _upToDateId;
    private string? _attemptedRequest;
    private int _failureCount;

    public bool IsVerified => VerifiedId is not null;

    /// <summary>The id of the store; null unless it is verified.</summary>
    public string? VerifiedId => _verifiedId is { } id && id == _recorded.Id ? id : null;

    /// <summary>The reason that store verification failed, as a clause; null after a success or before the first result.</summary>
    public string? Problem => _problem;

    private string AdoptionAdvice => $"If this store is correct, run: logctl cluster adopt-store {node.Self} --execute";

    private string CandidateId => _candidateId ??= Uuid.Random(_random).ToString();

    public void Apply(MetadataImage image)
    {
        var value = image.ConfigsOf(ConfigResource.AllBrokers).GetValueOrDefault(StoreIdSetting.Key);
        var recorded = new Recorded(value is "" ? null : value, image.FindTopic(SystemTopic.RemoteLogMetadata.Name) is not null);
        if (recorded == _recorded)
            return;
        _recorded = recorded;
        _wakes.Set();
    }

    /// <summary>
    /// Verifies the store immediately by reading its marker object, because a volume may have been unmounted since the last check. Throws
    /// <see cref="IOException"/> on failure.
    /// </summary>
    public async Task RequireAsync()
    {
        if (VerifiedId is not { } id)
            throw new IOException(Problem ?? $"{bucket.Settings} is not verified yet");
        if (await bucket.HasMarkerAsync(id))
            return;
        _verifiedId = null;
        _wakes.Set();
        throw new IOException($"the marker object has disappeared from {bucket.Settings}");
    }

    /// <summary>Checks the store periodically until <see cref="Stop"/>.</summary>
    /// <param name="verified">Called when the store becomes verified.</param>
    public async Task RunAsync(Action verified)
    {
        while (!_wakes.IsClosed)
        {
            var (wakes, recorded, wasVerified) = (_wakes.Version, _recorded, IsVerified);
            await CheckAsync(recorded);
            if (IsVerified && !wasVerified)
                verified();
            var intervalMs = Math.Min(node.Config.RemoteLogManagerTaskIntervalMs, CheckIntervalMsMax);
            var pauseMs =
                _failureCount > 0 ? Backoff.FromMs(RetryMsMin, RetryMsMax).DelayMsAfter(_failureCount)
                : recorded is (null, false) ? Timeout.Infinite
                : Math.Max(intervalMs, RetryMsMin);
            await _wakes.WaitAsync(wakes, TimeSpan.FromMilliseconds(pauseMs));
        }
    }

    public void Stop() => _wakes.Close();

    private async Task CheckAsync(Recorded recorded)
    {
        try
        {
            _verifiedId = await VerifyAsync(recorded);
            (_problem, _failureCount) = (null, 0);
        }
        catch (Exception e)
        {
            _verifiedId = null;
            _failureCount++;
            if (_wakes.IsClosed || (e is MetadataUnavailableException && _failureCount <= QuietAttempts))
                return;
            if (_problem is null)
                LogStoreUnverified(_logger, bucket.Settings, e.Message);
            _problem = $"uploads, remote deletions and local retention are paused: {e.Message}";
        }
    }

    /// <summary>Returns the id of the store's marker, or null if no topic has been tiered yet. Throws <see cref="IOException"/>.</summary>
    private async Task<string?> VerifyAsync(Recorded recorded)
    {
        var adopter = StoreIdSetting.AdopterOf(recorded.Value, node.Runtime.TimestampMs);
        if (adopter == node.Self && recorded.Value != _attemptedRequest)
            return await AdoptOnRequestAsync(recorded);
        switch (recorded.Id, recorded.IsInUse)
        {
            case (null, false):
                // Test the access, but record no id, so that a wrong address can still be corrected freely.
                await WriteMarkerAsync(CandidateId);
                await bucket.DeleteMarkerAsync(CandidateId);
                return null;
            case (null, true) when adopter is not null:
                throw new MetadataUnavailableException($"broker {adopter} has not finished its store adoption");
            case (null, true):
                await CheckSegmentsAsync(acceptsNone: true);
                await WriteMarkerAsync(CandidateId);
                return await AdoptAsync(CandidateId);
            case ({ } id, _):
                _candidateId = null;
                if (!await HasMarkerAsync(id))
                    await RestoreMarkerAsync(id);
                else if (id != _upToDateId && recorded.IsInUse)
                    await RejectStaleCopyAsync(id);
                return _upToDateId = id;
        }
    }

    private async Task<bool> HasMarkerAsync(string id)
    {
        try
        {
            return await bucket.HasMarkerAsync(id);
        }
        catch (IOException e) when (e.Message.Contains("InvalidObjectState", StringComparison.Ordinal))
        {
            throw new IOException($"the marker object is archived: {e.Message}. Remove the lifecycle transition. {AdoptionAdvice}", e);
        }
    }

    private async Task RestoreMarkerAsync(string id)
    {
        (_verifiedId, _upToDateId) = (null, null);

        // After an explicit adoption, segments do not identify the store: the abandoned store contains them too.
        if (StoreIdSetting.AdoptedMsOf(id) is not null)
            throw WrongStore("");
        await CheckSegmentsAsync(acceptsNone: false);
        await WriteMarkerAsync(id);
        LogStoreAdopted(_logger, bucket.Settings);
    }

    /// <summary>
    /// Rejects an outdated store copy, which contains a partition's oldest segment but not its newest. No lifecycle rule could cause that.
    /// Uploads that precede an explicit store adoption are exempt.
    /// </summary>
    private async Task RejectStaleCopyAsync(string id)
    {
        var adoptedMs = StoreIdSetting.AdoptedMsOf(id) ?? long.MinValue;
        foreach (var newest in (await SampleNewestAsync()).Where(segment => segment.EventMs > adoptedMs))
        {
            var oldest = catalog.Find(newest.Partition.Id)?.Finished.MinBy(segment => segment.EndOffset);
            if (oldest is null || await bucket.HasAsync(newest) || !await bucket.HasAsync(oldest))
                continue;
            throw new IOException(
                $"{bucket.Settings} may be a stale copy: it lacks the segment of {newest.Partition} at offset {newest.StartOffset}. "
                    + $"Complete the copy, or correct the address. {AdoptionAdvice}"
            );
        }
    }

    /// <summary>Checks that the store contains the most recent uploads.</summary>
    /// <param name="acceptsNone">
    /// Whether to pass if there are no segments to check. False if a marker exists elsewhere, because an empty store may be an unshared
    /// directory.
    /// </param>
    private async Task CheckSegmentsAsync(bool acceptsNone)
    {
        var newest = await SampleNewestAsync();
        if (newest is [] && !acceptsNone)
            throw WrongStore("");
        foreach (var segment in newest)
        {
            if (!await bucket.HasAsync(segment))
                throw WrongStore($" and the segment of {segment.Partition} at offset {segment.StartOffset}");
        }
    }

    private async Task<List<RemoteSegment>> SampleNewestAsync()
    {
        var newest = (await WithMetadataAsync(catalog.RefreshAllAsync()))
            .Where(partition => !partition.IsTopicDeleted)
            .Select(partition => partition.Finished.MaxBy(segment => segment.EndOffset))
            .OfType<RemoteSegment>()
            .OrderByDescending(segment => segment.EventMs)
            .Take(SampleCount)
            .ToList();
        return newest.FindAll(segment => newest[0].EventMs - segment.EventMs <= SampleAgeMsMax);
    }

    private IOException WrongStore(string alsoMissing) =>
        new(
            $"{bucket.Settings} lacks this cluster's marker object{alsoMissing}. "
                + "Check that all brokers use the same bucket and prefix, or the same shared mount. "
                + AdoptionAdvice
        );

    /// <summary>
    /// Makes one attempt to adopt the configured store at the operator's request. A failed request is withdrawn, so that a store that
    /// appears later is not adopted.
    /// </summary>
    private async Task<string> AdoptOnRequestAsync(Recorded request)
    {
        _attemptedRequest = request.Value;
        var id = StoreIdSetting.AdoptedId(Uuid.Random(_random), node.Runtime.TimestampMs);
        try
        {
            await WriteMarkerAsync(id);
        }
        catch (IOException) when (request == _recorded)
        {
            await RecordAsync(request.Id ?? "");
            throw;
        }

        return request.Value == _recorded.Value
            ? await AdoptAsync(id)
            : throw new MetadataUnavailableException("the adoption was cancelled");
    }

    private async Task<string> AdoptAsync(string id)
    {
        await RecordAsync(id);
        LogStoreAdopted(_logger, bucket.Settings);
        return id;
    }

    private async Task RecordAsync(string id)
    {
        var change = new SettingChange(StoreIdSetting.Key, id);
        if (await WithMetadataAsync(node.Cluster.ConfigureAsync(ConfigResource.AllBrokers, change)) is { Code: var error })
            throw new MetadataUnavailableException($"the controller rejects this broker's change of {StoreIdSetting.Key}: {error}");
    }

    private async Task WriteMarkerAsync(string id)
    {
        await bucket.PutMarkerAsync(id);
        if (!await bucket.HasMarkerAsync(id))
            throw new IOException($"{bucket.Settings} does not return the marker object that it has just accepted");
    }

    private static async Task<T> WithMetadataAsync<T>(Task<T> call)
    {
        try
        {
            return await call;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            throw new MetadataUnavailableException(e.Message);
        }
    }

    [LoggerMessage(
        EventId = EventIds.StoreUnverified,
        Level = LogLevel.Warning,
        Message = "Tiered storage cannot verify {Bucket}, so uploads, remote deletions and local retention are paused: {Reason}"
    )]
    private static partial void LogStoreUnverified(ILogger logger, BucketSettings bucket, string reason);

    [LoggerMessage(EventId = EventIds.StoreAdopted, Level = LogLevel.Information, Message = "Adopted {Bucket} for tiered storage")]
    private static partial void LogStoreAdopted(ILogger logger, BucketSettings bucket);

    /// <summary>What the cluster metadata records about the object store.</summary>
    /// <param name="Value">The value of the store id setting.</param>
    /// <param name="IsInUse">Whether the segment metadata topic exists.</param>
    private sealed record Recorded(string? Value, bool IsInUse)
    {
        public string? Id { get; } = StoreIdSetting.IdOf(Value);
    }

    private sealed class MetadataUnavailableException(string message) : IOException(message);
}
