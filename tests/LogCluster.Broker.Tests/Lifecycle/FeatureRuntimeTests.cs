using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;

namespace LogCluster.Broker.Tests.Lifecycle;

public sealed class FeatureRuntimeTests : IDisposable
{
    private readonly TestBroker _broker = new();
    private readonly SampleRuntime _runtime;

    public FeatureRuntimeTests() => _runtime = new(_broker.Node.Part<ModuleHost>());

    [Fact]
    public void Failover_pauses_double_to_200_ms_and_then_grow_slowly_to_a_second()
    {
        List<long> pauses = [0];
        while (pauses.Count < 40)
            pauses.Add(RetryPolicy.Failover.PauseMsAfter(pauses[^1]));
        Assert.Equal([2, 4, 8, 16, 32, 64, 128, 200, 220, 242], pauses[1..11]);
        Assert.Equal(1_000, pauses.Max());
        Assert.Equal(1_000, pauses[^1]);
    }

    [Theory]
    [InlineData(false, new long[] { 0, 100, 300, 700, 1_100 })]
    [InlineData(true, new long[] { 0, 100, 300, 700 })]
    public void A_retry_loop_follows_its_policy_until_the_deadline(bool endsByDeadline, long[] expectedMs)
    {
        var policy = new RetryPolicy(FirstPauseMs: 100, DoubledPauseMsMax: 400) { EndsByDeadline = endsByDeadline };
        var attemptsMs = new List<long>();
        Run(async () =>
        {
            var startMs = _runtime.MonotonicMs;
            var isDone = await _runtime.PollAsync(policy, startMs + 1_000, () =>
            {
                attemptsMs.Add(_runtime.MonotonicMs - startMs);
                return false;
            });
            Assert.False(isDone);
        });
        Assert.Equal(expectedMs, attemptsMs);
    }

    [Fact]
    public void A_retry_loop_returns_the_first_final_result() =>
        Run(async () =>
        {
            var count = 0;
            var result = await _runtime.RetryAsync(
                RetryPolicy.Failover,
                RetryPolicy.NoDeadline,
                () => Task.FromResult(++count),
                n => n >= 3
            );
            Assert.Equal(3, result);
        });

    [Fact]
    public void Stopping_the_module_ends_pauses_and_retries_immediately() =>
        Run(async () =>
        {
            var startMs = _runtime.MonotonicMs;
            var pause = _runtime.PauseAsync(60_000);
            var retries = _runtime.PollAsync(RetryPolicy.Every(60_000), RetryPolicy.NoDeadline, () => false);
            _runtime.Host.Dispose();
            Assert.False(await pause);
            Assert.False(await retries);
            Assert.False(await _runtime.PauseAsync(60_000));
            Assert.InRange(_runtime.MonotonicMs - startMs, 0, 1_000);
        });

    [Fact]
    public void Cancelling_a_job_aborts_its_retries() =>
        Run(async () =>
        {
            using var job = new CancellationTokenSource();
            var retries = _runtime.RetryAsync(RetryPolicy.Every(60_000), RetryPolicy.NoDeadline, () => Task.FromResult(false), job.Token);
            Cancel(job);
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => retries);
        });

    [Fact]
    public void A_coordinator_is_found_once_its_topic_exists() =>
        Run(async () =>
        {
            Assert.Equal(NodeId.None, _runtime.Cluster.CoordinatorOf(SystemTopic.Offsets, "group"));
            await _runtime.Services.OffsetsTopic.FindOrCreateAsync();
            Assert.Equal(_runtime.Self, _runtime.Cluster.CoordinatorOf(SystemTopic.Offsets, "group"));
        });

    [Fact]
    public void A_setting_is_set_and_deleted_and_an_invalid_value_returns_the_rejection() =>
        Run(async () =>
        {
            const string Key = "log.retention.ms";
            var resource = ConfigResource.AllBrokers;
            Assert.Null(await _runtime.Cluster.ConfigureAsync(resource, new SettingChange(Key, "1000")));
            Assert.NotNull(await _runtime.Cluster.ConfigureAsync(resource, new SettingChange(Key, "soon")));
            Assert.Equal("1000", _runtime.Image.ConfigsOf(resource)[Key]);
            Assert.Null(await _runtime.Cluster.ConfigureAsync(resource, new SettingChange(Key, Value: null)));
            Assert.False(_runtime.Image.ConfigsOf(resource).ContainsKey(Key));
        });

    public void Dispose() => _broker.Dispose();

    private static void Cancel(CancellationTokenSource job) => job.Cancel();

    private void Run(Func<Task> test) => _broker.World.RunUntil(_broker.Machine.Run(test), TimeSpan.FromMinutes(1), "The test");

    private sealed class SampleRuntime(ModuleHost host) : FeatureRuntime(host, "the test");
}
