using System.Text;
using LogCluster.Simulation;

namespace LogCluster.StateMachines.Tests;

/// <summary>A host with a failure report contains its failures.</summary>
public sealed class FailureTests
{
    private readonly SimulatedWorld _world = new(seed: 9);
    private readonly SimulatedNode _node;
    private readonly TestLog _log = new();
    private readonly PickyMachine _machine = new();
    private readonly List<Exception> _reported = [];
    private readonly StateMachineHost<PickyMachine> _host;
    private readonly Task _running;

    public FailureTests()
    {
        _node = _world.AddNode("node");
        _host = new StateMachineHost<PickyMachine>(_log, _machine, _node.Time) { FailureReport = _reported.Add, SkipsDamage = true };
        _running = _node.Run(() => _host.Start());
        Pass(0);
    }

    private void Pass(int ms) => _world.RunFor(TimeSpan.FromMilliseconds(ms + 10));

    private Task<int> Add(string value)
    {
        var added = _host.ExecuteAsync((machine, _) => machine.Add(value));
        Pass(0);
        return added;
    }

    [Fact]
    public void A_command_that_throws_fails_alone()
    {
        Assert.True(Add("a").IsCompletedSuccessfully);
        var good = _host.ExecuteAsync((machine, _) => machine.Add("b"));
        var bad = _host.ExecuteAsync<int>((_, _) => throw new FormatException("odd"));
        var next = _host.ExecuteAsync((machine, _) => machine.Add("c"));
        Pass(0);
        Assert.IsType<CommandFailedException>(bad.Exception!.InnerException);
        Assert.True(good.IsCompletedSuccessfully && next.IsCompletedSuccessfully);
        Assert.Equal(["a", "b", "c"], _machine.Values);
        Assert.IsType<FormatException>(Assert.Single(_reported));
        Assert.False(_host.HasFailed);
    }

    [Fact]
    public void Replies_that_a_failed_command_resolved_fail_too()
    {
        var waiting = _host.ExecuteAsync((machine, _) => machine.Wait());
        Pass(0);
        var bad = _host.ExecuteAsync<int>(
            (machine, _) =>
            {
                machine.Waiting!.Resolve(1);
                throw new FormatException("odd");
            }
        );
        Pass(0);
        Assert.True(bad.IsFaulted);
        Assert.IsType<CommandFailedException>(waiting.Exception!.InnerException);
    }

    [Fact]
    public void A_timer_whose_command_throws_runs_again()
    {
        var runs = 0;
        _machine.Timers!.Schedule(10, () => ++runs < 3 ? throw new FormatException("odd") : default(NoReply));
        Assert.True(Add("a").IsCompletedSuccessfully);
        Pass(5_000);
        Assert.Equal((3, 2), (runs, _reported.Count));
    }

    [Fact]
    public void After_a_failure_the_host_reloads_with_growing_pauses()
    {
        Assert.True(Add("a").IsCompletedSuccessfully);
        _machine.Rejected = "bad";
        Assert.IsType<IOException>(Add("bad").Exception!.InnerException);
        Assert.True(_host.HasFailed);
        Assert.IsType<IOException>(Add("b").Exception!.InnerException);
        Pass(100);
        Assert.False(_host.HasFailed);
        Assert.True(Add("b").IsCompletedSuccessfully);
        Assert.Equal(["a", "b"], _machine.Values);

        // A record that cannot be applied: the host retries with growing pauses and blocks no thread meanwhile.
        _machine.Rejected = "a";
        Assert.IsType<IOException>(Add("a").Exception!.InnerException);
        var before = _reported.Count;
        Pass(60_000);
        Assert.InRange(_reported.Count - before, 5, 15);
        _machine.Rejected = null;
        Pass(10_000);
        Assert.True(Add("c").IsCompletedSuccessfully);
        Assert.Equal(["a", "b", "c"], _machine.Values);
    }

    /// <summary>While the host waits to reload, another leader replaces the record of the first command.</summary>
    [Fact]
    public void A_reply_parked_before_a_failure_fails_if_leadership_is_lost_meanwhile()
    {
        _log.CommitsAtOnce = false;
        var parked = Add("a");
        _log.NextFailure = new IOException("The disk refuses.");
        Assert.IsType<IOException>(Add("b").Exception!.InnerException);
        Assert.False(parked.IsCompleted);
        (_log.IsLeader, _log.CommitsAtOnce) = (false, true);
        _log.Truncate();
        _log.AppendAsLeader("of another leader");
        Pass(1_000);
        Assert.IsType<LeaderUnavailableException>(parked.Exception!.InnerException);
        Assert.Equal(["of another leader"], _machine.Values);
    }

    [Fact]
    public void A_damaged_batch_is_reported_and_skipped()
    {
        foreach (var value in new[] { "a", "b", "c" })
            Assert.True(Add(value).IsCompletedSuccessfully);
        _log.Damage(offset: 1);
        var machine = new PickyMachine();
        var host = new StateMachineHost<PickyMachine>(_log, machine, _node.Time) { FailureReport = _reported.Add, SkipsDamage = true };
        _ = _node.Run(() => host.Start());
        Pass(0);
        Assert.Equal(["a", "c"], machine.Values);
        Assert.Contains("from offset 1 to 1", Assert.Single(_reported).Message, StringComparison.Ordinal);
        Assert.True(host.IsReady);
    }

    [Fact]
    public void A_closed_log_ends_its_host_and_fails_every_command()
    {
        var waiting = _host.ExecuteAsync((machine, _) => machine.Wait());
        Pass(0);
        _log.IsLeader = false;
        _log.HighWatermark.Close();
        _log.IsUnreadable = true;
        Assert.IsType<LeaderUnavailableException>(Add("a").Exception!.InnerException);
        Assert.IsType<LeaderUnavailableException>(waiting.Exception!.InnerException);
        Assert.True(_running.IsCompletedSuccessfully);
        Assert.Empty(_reported);
    }

    /// <summary>Keeps the values of the log, except for one that it cannot apply.</summary>
    private sealed class PickyMachine : IStateMachine
    {
        public List<string> Values { get; } = [];

        public string? Rejected { get; set; }

        public HostTimers? Timers { get; private set; }

        public DeferredReply<int>? Waiting { get; private set; }

        public void Apply(AppliedRecord record)
        {
            var value = Encoding.UTF8.GetString(record.Value!.Value.Span);
            if (value == Rejected)
                throw new FormatException($"{value} cannot be applied");
            Values.Add(value);
        }

        public void OnApplied(long nextOffset) { }

        public void Reset() => Values.Clear();

        public Decision<NoReply> OnLeading(HostTimers timers)
        {
            Timers = timers;
            return default(NoReply);
        }

        public Decision<int> Add(string value) => new([new StateRecord(null, Encoding.UTF8.GetBytes(value))], Values.Count);

        public Decision<int> Wait() => new([], 0) { Deferred = Waiting = new DeferredReply<int>() };
    }
}
