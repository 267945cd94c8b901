using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Tiering.Segments;
using Microsoft.Extensions.Logging;

namespace LogCluster.Tiering.Objects;

/// <summary>
/// Verifies that this broker uses the cluster's object store, by reading a marker object whose id is in the cluster metadata (decision
/// 0033). Uploads, remote deletions and local retention require <see cref="IsVerified"/>. Thread-safe; started and stopped once.
/// </summary>
public sealed partial class StoreIdentity(
    NodeId self,
    Bucket bucket,
    SegmentCatalog catalog,
    ControllerClient controller,
    LiveConfig config,
    NodeRuntime runtime
)
{
    /// <summary>The number of partitions whose newest segment must exist before a store is adopted.</summary>
    private const int SampleCount = 32;

    /// <summary>Segments uploaded this long before the newest one prove nothing: a lifecycle rule can expire objects after a day.</summary>
    private const long SampleAgeMsMax = 12 * 60 * 60 * 1_000;

    /// <summary>Metadata is briefly unavailable during startup and failover, so this many attempts may fail unreported.</summary>
    private const int QuietAttempts = 6;

    private const int RetryMsMin = 100;
    private const int RetryMsMax = 3_000;
    private const int CheckIntervalMsMax = 30_000;

    private readonly AsyncSignal _wakes = new(runtime.Time);
    private readonly Random _random = runtime.OwnRandom();
    private readonly ILogger _logger = runtime.Logging.Of(LogArea.Storage);
    private volatile Recorded _recorded = new(null, IsInUse: false);
    private volatile string? _verifiedId;
    private volatile string? _problem;

    // Owned by the loop.
    private string? _candidateId;
    private int _failureCount;

    public bool IsVerified => _verifiedId is { } id && id == _recorded.Value;

    /// <summary>Why the store is not verified, as a clause; null if it is, or before the first result.</summary>
    public string? Problem => _problem;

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
    /// Reads the marker now, because a volume may have been unmounted since the last check. Throws <see cref="IOException"/> on failure.
    /// </summary>
    public async Task RequireAsync()
    {
        if (_verifiedId is not { } id || id != _recorded.Value)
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
            var intervalMs = Math.Min(config.Current.RemoteLogManagerTaskIntervalMs, CheckIntervalMsMax);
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
        switch (recorded)
        {
            case (null, false):
                // Test the access, but record no id, so that a wrong address can still be corrected freely.
                await WriteMarkerAsync(CandidateId);
                await bucket.DeleteMarkerAsync(CandidateId);
                return null;
            case (null, true):
                await CheckSegmentsAsync(acceptsNone: true);
                return await AdoptAsync();
            case ({ } id, _) when StoreIdSetting.IsId(id):
                _candidateId = null;
                if (await bucket.HasMarkerAsync(id))
                    return id;
                _verifiedId = null;
                await CheckSegmentsAsync(acceptsNone: false);
                await WriteMarkerAsync(id);
                LogStoreAdopted(_logger, bucket.Settings);
                return id;
            default:
                return recorded.Value == StoreIdSetting.AdoptionBy(self)
                    ? await AdoptAsync()
                    : throw new MetadataUnavailableException("a store adoption is unfinished. Run logctl cluster adopt-store again");
        }
    }

    /// <summary>Checks that the store contains the most recent uploads.</summary>
    /// <param name="acceptsNone">False if a marker exists elsewhere: an empty store may then be a directory that is not shared.</param>
    private async Task CheckSegmentsAsync(bool acceptsNone)
    {
        var newest = (await WithMetadataAsync(catalog.RefreshAllAsync()))
            .Where(partition => !partition.IsTopicDeleted)
            .Select(partition => partition.Finished.MaxBy(segment => segment.EndOffset))
            .OfType<RemoteSegment>()
            .OrderByDescending(segment => segment.EventMs)
            .Take(SampleCount)
            .ToList();
        if (newest is [] && !acceptsNone)
            throw WrongStore("");
        foreach (var segment in newest.Where(segment => newest[0].EventMs - segment.EventMs <= SampleAgeMsMax))
        {
            if (!await bucket.HasAsync(segment))
                throw WrongStore($" and the segment of {segment.Partition} at offset {segment.StartOffset}");
        }
    }

    private IOException WrongStore(string alsoMissing) =>
        new(
            $"{bucket.Settings} lacks this cluster's marker object{alsoMissing}. "
                + "Check that all brokers use the same bucket and prefix, or the same shared mount. "
                + $"If this store is correct, run: logctl cluster adopt-store {self} --execute"
        );

    private async Task<string> AdoptAsync()
    {
        var id = CandidateId;
        await WriteMarkerAsync(id);
        var request = new IncrementalAlterConfigsRequest
        {
            Resources = [new() { ResourceType = ConfigResource.BrokerType, Configs = [new() { Name = StoreIdSetting.Key, Value = id }] }],
        };
        var error = (await WithMetadataAsync(controller.AlterConfigsAsync(request))).Responses[0].ErrorCode;
        if (error != ErrorCode.None)
            throw new MetadataUnavailableException($"the controller rejects this broker's change of {StoreIdSetting.Key}: {error}");
        LogStoreAdopted(_logger, bucket.Settings);
        return id;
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

    /// <param name="Value">The value of the store id setting.</param>
    /// <param name="IsInUse">Whether the segment metadata topic exists.</param>
    private sealed record Recorded(string? Value, bool IsInUse);

    private sealed class MetadataUnavailableException(string message) : IOException(message);
}
