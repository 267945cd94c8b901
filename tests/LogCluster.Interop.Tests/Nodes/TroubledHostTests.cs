namespace LogCluster.Interop.Nodes;

/// <summary>Trouble of the host that concerns no record costs neither the service nor a clean stop.</summary>
public sealed class TroubledHostTests : IDisposable
{
    /// <summary>If idle threads of the pool may end, they do so at once.</summary>
    private const string ShortIdleTime = "DOTNET_ThreadPool_ThreadTimeoutMs=1";

    private readonly string _folder = Directory.CreateTempSubdirectory("logcluster-host-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("exec >/dev/full 2>&1")]
    [InlineData("exec >&- 2>&-")]
    [InlineData("truncate -s 4G output; ulimit -f 4194304; exec >>output 2>&1")]
    [InlineData("mkfifo pipe; exec 3<>pipe; dd if=/dev/zero of=pipe oflag=nonblock; exec >&3 2>&3")]
    public async Task A_node_needs_no_output(string redirection)
    {
        await using var node = BrokerProcess.CreateThrough(["sh", "-c", $"cd {_folder}; {redirection}; exec \"$@\"", "sh"]);
        _ = node.Launch();
        await ServeAndStopAsync(node);
    }

    [Fact]
    public async Task A_running_node_needs_no_new_thread()
    {
        await using var node = await CreateOnTroubledHostAsync();
        await node.StartAgainAsync();
        await BeginAsync("no-threads");
        await ServeAndStopAsync(node);
    }

    [Fact]
    public async Task A_node_runs_in_a_sandbox_that_lacks_system_calls()
    {
        await using var node = await CreateOnTroubledHostAsync();
        await BeginAsync("sandbox");
        await node.StartAgainAsync();
        await ServeAndStopAsync(node);
    }

    /// <summary>FUSE and network file systems may interrupt any call. Here every second call of each thread fails.</summary>
    [Theory]
    [InlineData("fsync,fdatasync,syncfs")]
    [InlineData("statfs,newfstatat,mkdir,mkdirat,rename,renameat,unlink,unlinkat,ftruncate,pwrite64,pwritev,sendfile")]
    public async Task A_node_repeats_system_calls_that_a_signal_interrupts(string calls)
    {
        var trace = Path.Combine(_folder, "trace");
        // The question mark skips a call that this architecture lacks.
        var known = $"?{calls.Replace(",", ",?", StringComparison.Ordinal)}";
        await using var node = await BrokerProcess.StartAsync("log.flush.policy=group");
        var tracing = new Tool(
            "strace",
            ["-f", "-o", trace, "-e", $"trace={known}", "-e", $"inject={known}:error=EINTR:when=1+2", "-p", $"{node.ProcessId}"]
        ).TryAsync();
        await Wait.UntilAsync(() =>
            !File.ReadAllText($"/proc/{node.ProcessId}/status").Contains("TracerPid:\t0\n", StringComparison.Ordinal)
        );

        await ServeAndStopAsync(node);

        await tracing;
        Assert.Contains("(INJECTED)", await File.ReadAllTextAsync(trace), StringComparison.Ordinal);
        Assert.DoesNotContain(node.Lines, line => line.Contains("Interrupted system call", StringComparison.Ordinal));
    }

    private Task BeginAsync(string trouble) => File.WriteAllTextAsync(Path.Combine(_folder, trouble), "");

    private async Task<BrokerProcess> CreateOnTroubledHostAsync()
    {
        var library = Path.Combine(_folder, "troubled-host.so");
        var source = Path.Combine(Repository.Root, "tests/LogCluster.Interop.Tests/Nodes/troubled-host.c");
        await new Tool("cc", "-shared", "-fPIC", "-o", library, source).RunAsync();
        return BrokerProcess.CreateThrough(["env", $"LD_PRELOAD={library}", $"TROUBLES={_folder}", ShortIdleTime]);
    }

    private static async Task ServeAndStopAsync(BrokerProcess node)
    {
        using (var producer = StockClient.Producer(node.Bootstrap))
        {
            var sent = Task.WhenAll(
                Enumerable.Range(0, 20).Select(number => producer.ProduceAsync($"t{number}", new() { Value = "served" }))
            );
            await Task.WhenAny(sent, node.EndAsync());
            Assert.False(node.HasEnded, string.Join('\n', node.Lines));
            await sent;
        }

        Assert.Equal(["served"], StockClient.Values(node.Bootstrap, "t0", 1));
        Assert.Equal(0, (await node.TerminateAsync().WaitAsync(Wait.DefaultTimeout)).ExitCode);
        Assert.True(File.Exists(Path.Combine(node.DataDirectory, ".kafka_cleanshutdown")));
    }
}
