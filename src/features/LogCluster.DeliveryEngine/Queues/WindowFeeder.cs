using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Fills a <see cref="DeliveryWindow"/> from the log within a memory limit. A window may grow until its size equals its user's remaining
/// free memory. Busy queues therefore converge on equal shares, with one share left free. See Choudhury and Hahne, "Dynamic queue length
/// thresholds for shared-memory packet switches". Requires the window's lock.
/// </summary>
internal sealed class WindowFeeder(QueueLogReader log, MemoryCharge memory)
{
    /// <summary>The number of available records at which a scan for a holder stops, unless the holder requests more.</summary>
    private const int ReadAheadRecords = 1_000;

    /// <summary>The read-ahead limit of a priority queue, where each state write lists the records that were read ahead.</summary>
    private const int PriorityReadAheadRecords = 250;

    /// <summary>The read-ahead without waiting holders, so that consecutive expiries do not each require a read.</summary>
    private const int ExpiryReadAheadRecords = 64;

    /// <summary>
    /// The maximum number of scans per call. It bounds the lock hold time when the log contains only aborted or expired records.
    /// </summary>
    private const int ScansPerCallMax = 8;

    /// <summary>Whether the last read returned nothing, so that an immediate retry is pointless.</summary>
    public bool IsStalled { get; private set; }

    /// <summary>
    /// Returns the window capacity that memory allows: the record count at which the window's size equals the remaining free memory.
    /// </summary>
    public int AffordableCount(DeliveryWindow window)
    {
        var count = (window.OpenCount + (memory.Budget.FreeBytes / DeliveryWindow.OpenRecordBytes)) / 2;
        return (int)Math.Clamp(count, DeliveryWindow.OpenRecordsMin, (long)DeliveryWindow.OpenRecordsMax + window.UnlimitedCount);
    }

    /// <summary>
    /// Performs a bounded number of log scans to make the requested records available, and to admit records tracked by a former leader.
    /// </summary>
    /// <returns>The same error codes as a consumer fetch.</returns>
    public ErrorCode Fill(DeliveryWindow window, FillRequest request)
    {
        var (error, affordable) = (ErrorCode.None, AffordableCount(window));
        IsStalled = false;
        var isEager = request.IsForHolder || window.HasInherited;
        window.Capacity = isEager ? affordable : Math.Min(affordable, ReadAheadRecords + window.UnlimitedCount);
        var readAhead =
            request.IsForHolder ? (window.Settings.Scan.PriorityMax > 0 ? PriorityReadAheadRecords : ReadAheadRecords)
            : window.Settings.IsDeclared ? ExpiryReadAheadRecords
            : 0;
        try
        {
            for (var i = 0; i < ScansPerCallMax && error == ErrorCode.None && HasWork(window, request); i++)
            {
                var survey = NextSurvey(window, request);
                var before = (survey?.EndOffset, window.NextOffset);
                if (survey is not null)
                    error = log.Survey(survey, window.Settings.Scan);
                if (error == ErrorCode.None && MustScan(window, request))
                    error = log.Scan(window, Math.Max(request.Count, readAhead), request.Buffers);
                _ = window.AdvanceHead();
                IsStalled = before == (survey?.EndOffset, window.NextOffset);
                if (IsStalled || request.Buffers is { EndsFill: true })
                    break;
            }
            return error;
        }
        catch (IOException)
        {
            return ErrorCode.KafkaStorageError;
        }
    }

    /// <summary>Returns whether another call to <see cref="Fill"/> would read from the log.</summary>
    public bool HasWork(DeliveryWindow window, FillRequest request) => MustScan(window, request) || NextSurvey(window, request) is not null;

    private IBacklogSurvey? NextSurvey(DeliveryWindow window, FillRequest request) =>
        window.Settings.IsDeclared ? window.NextSurvey(log.EndFor(window.Settings.Scan), request.Measures) : null;

    private bool MustScan(DeliveryWindow window, FillRequest request) =>
        (window.AvailableCount < request.Count || window.HasInherited)
        && window.HasRoom
        && window.NextOffset < log.EndFor(window.Settings.Scan);
}

/// <summary>Specifies how far to fill a delivery window.</summary>
/// <param name="Count">The required number of available records.</param>
/// <param name="IsForHolder">Whether the records are about to be delivered, which justifies read-ahead.</param>
/// <param name="Measures">The caller also needs <see cref="DeliveryWindow.Room"/>.</param>
public readonly record struct FillRequest(int Count, bool IsForHolder = false, bool Measures = false)
{
    /// <summary>A request for only the head record, which is the first to expire.</summary>
    public static FillRequest Head { get; } = new(Count: 1);

    /// <summary>Receives the large batches that the fill reads; null if the caller cannot reuse them.</summary>
    public IScanBuffers? Buffers { get; init; }
}
