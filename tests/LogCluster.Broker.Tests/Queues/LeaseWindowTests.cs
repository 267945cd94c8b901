using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.ShareStates;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>Compares the leases of a <see cref="DeliveryWindow"/> with a plain list of messages.</summary>
public sealed class LeaseWindowTests
{
    [Fact]
    public void A_leased_record_is_hidden_until_its_lease_ends_and_only_that_lease_settles_it() =>
        Seeds.Pass(random => new Comparison(random, QueueRules.Default).Run());

    [Fact]
    public void The_model_notices_a_settlement_by_another_lease() => Seeds.Catch(random => new Comparison(random, new AnyLease()).Run());

    private sealed class AnyLease : QueueRules
    {
        public override bool MayAcknowledge(string holder, string member) => true;
    }

    private sealed class Job(long offset, uint? key)
    {
        public long Offset => offset;

        public uint? Key => key;

        public string? LeaseId { get; set; }

        public long UntilMs { get; set; }

        public int Attempts { get; set; }

        public bool IsPostponed { get; set; }

        public bool IsDone { get; set; }
    }

    private sealed class Comparison(Random random, QueueRules rules) : IQueueObserver
    {
        private const int JobCount = 30;

        private readonly List<Job> _jobs = [];
        private DeliveryWindow _window = null!;
        private long _nowMs;
        private int _leaseCount;
        private int _acceptedCount;

        public void Run()
        {
            var isOrdered = random.Next(2) == 0;
            var settings = new QueueSettings { DeliveryLimit = int.MaxValue, Scan = new(OrdersByKey: isOrdered) };
            _window = new(ShareState.None with { StartOffset = 0 }, logEndOffset: 0, settings, rules, this);
            _jobs.AddRange(Enumerable.Range(0, JobCount).Select(offset => new Job(offset, isOrdered ? (uint)random.Next(5) : null)));
            _window.Advance(0, 0, (0, JobCount));
            _jobs.ForEach(job => _window.Admit(new(job.Offset, SourceBatch.None, new(TimestampMs: -1) { KeyHash = job.Key })));
            for (var step = 0; step < 300; step++)
            {
                Action act = random.Next(10) switch
                {
                    < 2 => Acquire,
                    < 7 => Settle,
                    7 => Renew,
                    _ => () => _nowMs += random.Next(40),
                };
                act();
                _window.Advance(_nowMs, _nowMs, (0, JobCount));
                _jobs.FindAll(job => job.UntilMs <= _nowMs).ForEach(job => job.LeaseId = null);
                Assert.Equal(_jobs.Count(job => job.LeaseId is not null), _window.Members.HeldCount);
                Assert.Equal(_jobs.Count(job => job.IsDone), _acceptedCount);
            }
        }

        public void OnAccepted(int count) => _acceptedCount += count;

        public void OnDead(DeathReason reason, bool hasDeadLetter) => Assert.Fail($"A record is dead: {reason}");

        public void OnLost(LossReason reason, long count) => Assert.Fail($"{count} records are lost by {reason}");

        private bool IsAvailable(Job job) =>
            !job.IsDone
            && job.UntilMs <= _nowMs
            && !_jobs.Exists(earlier => job.Key is not null && earlier.Key == job.Key && earlier.Offset < job.Offset && !earlier.IsDone);

        private void Acquire()
        {
            var (id, count, leaseMs) = ($"{_leaseCount++}", random.Next(1, 6), random.Next(1, 150));
            var expected = _jobs.Where(IsAvailable).Take(count).ToList();
            expected.ForEach(job =>
                (job.LeaseId, job.UntilMs, job.IsPostponed, job.Attempts) = (id, _nowMs + leaseMs, false, job.Attempts + 1)
            );
            var taken = _window.Members.Acquire(id, new(count, int.MaxValue, CompletesBatch: false) { LockMs = leaseMs })?.Records ?? [];
            Assert.Equal(expected.Select(job => (job.Offset, job.Attempts)), taken.Select(one => (one.Offset, (int)one.DeliveryCount)));
        }

        private void Settle()
        {
            var (job, action, delayMs) = (_jobs[random.Next(JobCount)], (LeaseAction)random.Next(3), random.Next(100));
            var id = random.Next(4) > 0 ? job.LeaseId ?? "expired" : $"{random.Next(_leaseCount)}";
            var expected =
                job.IsDone ? LeaseOutcome.Finished
                : job.LeaseId == id ? LeaseOutcome.Applied
                : LeaseOutcome.Expired;
            Assert.Equal(expected, _window.Members.Settle(id, job.Offset, action, delayMs));
            if (expected != LeaseOutcome.Applied)
                return;
            if (action == LeaseAction.Accept)
                (job.LeaseId, job.IsDone) = (null, true);
            else if (action == LeaseAction.Postpone)
                (job.UntilMs, job.IsPostponed) = (_nowMs + delayMs, true);
            else
                // A backoff lasts one millisecond longer, because the clock counts whole milliseconds.
                (job.LeaseId, job.UntilMs, job.Attempts) = (null, _nowMs + delayMs + Math.Sign(delayMs), job.Attempts - 1);
        }

        private void Renew()
        {
            var id = $"{_leaseCount - random.Next(3) - 1}";
            var held = _jobs.FindAll(job => job.LeaseId == id && !job.IsPostponed);
            held.ForEach(job => job.UntilMs = _nowMs + 100);
            Assert.Equal(held.Count > 0, _window.Members.Renew(new HashSet<string>([id]), lockMs: 100).Contains(id));
        }
    }
}
