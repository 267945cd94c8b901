using LogCluster.Server.Logging;

namespace LogCluster.Server.Tests;

public sealed class OutputQueueTests
{
    private readonly List<string> _written = [];
    private readonly TaskCompletionSource<long> _lost = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Fact]
    public async Task The_output_continues_after_a_failed_write()
    {
        using var queue = Create(line => line != "refused\n");
        await queue.WriteLineAsync("refused");
        await queue.WriteLineAsync("taken");
        Assert.Equal(1, await _lost.Task.WaitAsync(Wait.DefaultTimeout));
        Assert.Equal(["taken\n"], _written);
    }

    [Fact]
    public async Task A_blocked_output_loses_lines_and_counts_them()
    {
        using var reader = new ManualResetEventSlim();
        using var queue = Create(_ => reader.Wait(Wait.DefaultTimeout));
        for (var i = 0; i < 2 * OutputQueue.LinesMax; i++)
            await queue.WriteLineAsync("line");
        reader.Set();
        Assert.Equal(2 * OutputQueue.LinesMax, await _lost.Task.WaitAsync(Wait.DefaultTimeout) + _written.Count);
    }

    private OutputQueue Create(Func<string, bool> takes) =>
        new(line =>
        {
            var isTaken = takes(line);
            if (isTaken)
                _written.Add(line);
            return isTaken;
        })
        {
            Lost = _lost.SetResult,
        };
}
