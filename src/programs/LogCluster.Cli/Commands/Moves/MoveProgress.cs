using System.Diagnostics;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Moves;

/// <summary>Shows reassignment progress: continuously on a terminal, and as periodic lines when output is redirected.</summary>
internal sealed class MoveProgress : IDisposable
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(10);

    private Progress? _progress;
    private int _done;
    private long _reportedAt = Stopwatch.GetTimestamp();

    public void Show(int done, int total)
    {
        _progress ??= Progress.Start("partitions moved", total);
        _progress.Add(done - _done);
        _done = done;
        if (!Console.IsErrorRedirected || Stopwatch.GetElapsedTime(_reportedAt) < ReportInterval)
            return;
        _reportedAt = Stopwatch.GetTimestamp();
        Console.Error.WriteLine($"Moved {done} of {Plural.Of(total, "partition")}");
    }

    public void Dispose() => _progress?.Dispose();
}
