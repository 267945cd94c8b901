using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Decides how much of the log a <see cref="DeliveryWindow"/> gets. A window may grow to the size of the memory that is still free in the
/// share of its user. So busy queues converge on equal parts, and leave one over (Choudhury and Hahne, "Dynamic queue length thresholds for
/// shared-memory packet switches"). Call it under the lock of the window.
/// </summary>
internal sealed class WindowFeeder(QueueLogReader log, MemoryCharge memory)
{
    /// <summary>The number of available records at which a scan for a holder stops, unless the holder requests more.</summary>
    private const int ReadAheadRecords = 1_000;

    /// <summary>The read-ahead limit of a priority queue, where each state write lists the records that were read ahead.</summary>
    private const int PriorityReadAheadRecords = 250;

    /// <summary>The read-ahead without waiting holders, so that consecutive expiries do not each require a read.</summary>
    private const int ExpiryReadAheadRecords = 64;

    /// <summary>Limits the time under the lock when the log has nothing but aborted or expired records.</summary>
    private const int ScansPerCallMax = 8;

    /// <summary>Whether the last read returned nothing, so that an immediate retry is pointless.</summary>
    public bool IsStalled { get; private set; }

    /// <summary>The number of records at which the window is as large as the memory that it leaves free.</summary>
    public int AffordableCount(DeliveryWindow window)
    {
        var count = (window.OpenCount + (memory.Budget.FreeBytes / DeliveryWindow.OpenRecordBytes)) / 2;
        return (int)Math.Clamp(count, DeliveryWindow.OpenRecordsMin, (long)DeliveryWindow.OpenRecordsMax + window.UnlimitedCount);
    }

    /// <summary>
    /// Reads part of the log, working towards the requested number of available records and all records that a former leader knew.
    /// </summary>
    /// <returns>The errors of a consumer's read.</returns>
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

    /// <summary>Whether another <see cref="Fill"/> would read.</summary>
    public bool HasWork(DeliveryWindow window, FillRequest request) => MustScan(window, request) || NextSurvey(window, request) is not null;

    private IBacklogSurvey? NextSurvey(DeliveryWindow window, FillRequest request) =>
        window.Settings.IsDeclared ? window.NextSurvey(log.EndFor(window.Settings.Scan), request.Measures) : null;

    private bool MustScan(DeliveryWindow window, FillRequest request) =>
        (window.AvailableCount < request.Count || window.HasInherited)
        && window.HasRoom
        && window.NextOffset < log.EndFor(window.Settings.Scan);
}

/// <summary>Says how much a caller needs in a window.</summary>
/// <param name="Count">So many available records.</param>
/// <param name="IsForHolder">They are about to be delivered, so it is worth reading ahead.</param>
/// <param name="Measures">The caller also needs <see cref="DeliveryWindow.Room"/>.</param>
public readonly record struct FillRequest(int Count, bool IsForHolder = false, bool Measures = false)
{
    /// <summary>Only the next record, which expires first.</summary>
    public static FillRequest Head { get; } = new(Count: 1);

    /// <summary>Receives the large batches that the fill reads; null if the caller cannot reuse them.</summary>
    public IScanBuffers? Buffers { get; init; }
}
