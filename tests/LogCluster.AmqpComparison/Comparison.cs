using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison;

/// <summary>Records a sequence on RabbitMQ, and replays it on the nodes under test. Thread-safe.</summary>
internal sealed class Comparison(int rabbitPort, int[] ports)
{
    private const int RecordingsMax = 4;

    /// <summary>How late a delivery or a count may be before it is a difference.</summary>
    private static readonly TimeSpan DelayMax = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan ShrinkingDelayMax = TimeSpan.FromMilliseconds(500);

    /// <summary>RabbitMQ has races, so a difference counts when it has repeated itself, or the attempts are used up.</summary>
    public Result Compare(List<Step> steps)
    {
        var result = Replay(steps, Run.Record([rabbitPort], steps), DelayMax);
        for (var recordings = 1; recordings < RecordingsMax && !result.IsEqual; recordings++)
        {
            var again = Run.Record([rabbitPort], steps);
            if (again.Zip(result.Expected).Take(result.Actual.Count).All(pair => pair.First.Agrees(pair.Second)))
                break;
            result = Replay(steps, again, DelayMax) with { RabbitVaried = true };
        }

        return result;
    }

    /// <summary>Removes ever smaller runs of steps, as long as the last step still shows the difference.</summary>
    public Result Shrink(Result result)
    {
        for (var length = result.Actual.Count / 2; length > 0; length /= 2)
        {
            for (var start = result.Actual.Count - 1 - length; start >= 0; start -= length)
            {
                List<Step> fewer = [.. result.Steps[..start], .. result.Steps[(start + length)..result.Actual.Count]];
                var attempt = Replay(fewer, Run.Record([rabbitPort], fewer), ShrinkingDelayMax);
                if (attempt.IsFailure && attempt.Actual.Count == fewer.Count)
                    result = attempt;
            }
        }

        return result;
    }

    private Result Replay(List<Step> steps, List<Outcome> expected, TimeSpan delayMax) =>
        new(steps, expected, Run.Replay(ports, steps, expected, delayMax));
}

/// <param name="Actual">Ends with the first difference.</param>
internal sealed record Result(List<Step> Steps, List<Outcome> Expected, List<Outcome> Actual, bool RabbitVaried = false)
{
    public Outcome Theirs => Expected[Actual.Count - 1];

    public Outcome Ours => Actual[^1];

    public bool IsEqual => Ours.Agrees(Theirs);

    public string? AcceptedReason => IsEqual ? null : AcceptedDifferences.ReasonFor(this);

    public bool IsFailure => !IsEqual && AcceptedReason is null;

    public string History => string.Concat(Actual.SkipLast(1).Select(step => Lines("> ", step.Sent) + Lines("    < ", step.Received)));

    public string Difference =>
        Lines("> ", Ours.Sent)
        + Lines("    RabbitMQ   < ", $"{Theirs.Received}\nqueues: {Theirs.Counts}")
        + Lines("    LogCluster < ", $"{Ours.Received}\nqueues: {Ours.Counts}");

    private static string Lines(string margin, string text) =>
        string.Concat(text.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => $"  {margin}{line}\n"));
}
