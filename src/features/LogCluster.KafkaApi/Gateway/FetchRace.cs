using LogCluster.Core.Waiting;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Runs the parts of a Fetch or ShareFetch concurrently. When the first broker responds, the others are told to complete early. No record
/// waits for an idle broker, and nothing is buffered for the next fetch. Belongs to one request.
/// </summary>
internal sealed class FetchRace<TRequest, TResponse>(SplitCall<TRequest, TResponse> call)
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>
{
    /// <summary>The pause of a fetch that cannot long-poll, which prevents a busy loop in the client.</summary>
    private const int PauseMs = 100;

    /// <summary>The time that a broker has to complete early. Twice its previous delay is added, so slow brokers still deliver.</summary>
    private const int GraceMs = 1_000;

    private readonly AsyncSignal _events = new(call.Node.Time);
    private readonly CancellationTokenSource _completeNow = call.Context.Relay.EarlyCompletion!;

    private TimeProvider Time => call.Node.Time;

    /// <summary>Runs the parts and stores their responses. Throws only if the local part throws.</summary>
    /// <param name="endsWait">Whether the client should get this response at once.</param>
    /// <param name="mayDropLate">Whether late responses may be dropped. False if they hold record locks.</param>
    public async Task RunAsync(
        List<Part<TRequest, TResponse>> parts,
        int waitMs,
        Func<TRequest, TResponse, bool> endsWait,
        bool mayDropLate
    )
    {
        var wait = TimeSpan.FromMilliseconds(Math.Clamp(waitMs, 0, call.Context.TryBudgetWait() ? int.MaxValue : PauseMs));
        // This node comes last, because its handler gives back the frame.
        var runs = parts
            .Where(part => part.Link is not { LateFetch.IsCompleted: false })
            .OrderBy(part => part.Link is null)
            .Select(part => (Part: part, Response: RunAsync(part, endsWait)))
            .ToList();
        call.Context.ReleaseRequest();
        call.EnsureProgress(parts);
        runs.ForEach(run => _ = SignalAfterAsync(run.Response));
        using var wake = _completeNow.Token.Register(Signal);
        await UntilAsync(() => _completeNow.IsCancellationRequested || runs.TrueForAll(run => run.Response.IsCompleted), wait);

        _completeNow.Cancel();
        var signaledAt = Time.GetTimestamp();
        foreach (var (part, _) in runs.Where(run => !run.Response.IsCompleted))
            part.Link?.CompleteFetchNow();
        foreach (var (part, response) in runs)
        {
            if (part.Link is not { } link || await AwaitAsync(link, response, signaledAt, mayDropLate))
                part.Response = await response;
        }

        if (parts.TrueForAll(part => part.Response is null))
            await Task.Delay(TimeSpan.FromMilliseconds(Math.Clamp(waitMs, 0, PauseMs)), Time);
    }

    private async Task<TResponse?> RunAsync(Part<TRequest, TResponse> part, Func<TRequest, TResponse, bool> endsWait)
    {
        var response = part.Link is null ? await call.ServeHereAsync(part.Request) : (await await call.ForwardAsync(part))?.Body;
        if (response is not null && endsWait(part.Request, response))
            _completeNow.Cancel();
        return response;
    }

    /// <summary>Waits for a response during the grace period. Returns false if the fetch continues without it.</summary>
    private async ValueTask<bool> AwaitAsync(UpstreamConnection link, Task response, long signaledAt, bool mayDropLate)
    {
        var grace = TimeSpan.FromMilliseconds(GraceMs);
        await UntilAsync(() => response.IsCompleted, grace + (2 * link.FetchDelay) - Time.GetElapsedTime(signaledAt));

        // A response that waits for memory is not late.
        while (!response.IsCompleted && call.Budget.IsExhausted)
            await UntilAsync(() => response.IsCompleted, grace);
        var measured = MeasureAsync();
        if (!mayDropLate || response.IsCompleted)
            return true;
        link.LateFetch = measured;
        return false;

        async Task MeasureAsync()
        {
            await response;
            link.FetchDelay = Time.GetElapsedTime(signaledAt);
        }
    }

    private async ValueTask UntilAsync(Func<bool> isOver, TimeSpan timeout)
    {
        var startedAt = Time.GetTimestamp();
        while (_events.Version is var seen && !isOver() && timeout - Time.GetElapsedTime(startedAt) is { Ticks: > 0 } left)
        {
            if (await _events.WaitAsync(seen, left) == WaitOutcome.TimedOut)
                return;
        }
    }

    private async Task SignalAfterAsync(Task response)
    {
        try
        {
            await response;
        }
        finally
        {
            Signal();
        }
    }

    private void Signal() => _events.Set();
}
