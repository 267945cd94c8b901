using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>Compares a <see cref="DeliveryWindow"/> with a plain list of jobs, which is searched for every decision.</summary>
public sealed class DeliveryWindowTests
{
    [Fact]
    public void A_window_delivers_what_the_model_delivers_across_fail_overs() =>
        Seeds.Pass(random => new Comparison(random, QueueRules.Default).Run());

    [Fact]
    public void The_model_notices_keys_that_overtake() => Seeds.Catch(random => new Comparison(random, new KeysOvertake()).Run());

    [Fact]
    public void The_model_notices_deliveries_that_are_not_stored() =>
        Seeds.Catch(random => new Comparison(random, new DeliveriesNotStored()).Run());

    private sealed class Comparison(Random random, QueueRules rules) : IQueueObserver
    {
        private readonly QueueSettings _settings = new()
        {
            LockMs = 100,
            LocksMax = 6,
            DeliveryLimit = 3,
            BackoffMs = random.Next(2) * 20,
            BackoffMaxMs = 30,
            DeadLetterTopic = "dlq",
            Scan = new(OrdersByKey: random.Next(2) == 0),
        };
        private readonly List<Job> _jobs = [];
        private readonly StateRanges _stored = new();
        private DeliveryWindow _window = null!;
        private long _nowMs;
        private int _acceptedCount;

        private List<Job> Held => _jobs.FindAll(job => job.Holder is not null);

        public void Run()
        {
            _window = new(ShareState.None with { StartOffset = 0 }, logEndOffset: 0, _settings, rules, this);
            for (var step = 0; step < 400; step++)
            {
                var member = $"member {random.Next(3)}";
                Action act = random.Next(44) switch
                {
                    < 8 => Append,
                    < 18 => () => Acquire(member),
                    < 30 => () => Acknowledge(member),
                    < 34 => () => _nowMs += random.Next(60),
                    < 38 => Archive,
                    38 => () => ReleaseAll(member),
                    39 => FailOver,
                    _ => Shrink,
                };
                act();
                AdvanceAndCompare();
            }
        }

        public void OnAccepted(int count) => _acceptedCount += count;

        public void OnDead(DeathReason reason, bool hasDeadLetter) => Assert.True(hasDeadLetter);

        public void OnLost(LossReason reason, long count) => Assert.Fail($"{count} records are lost by {reason}");

        private void AdvanceAndCompare()
        {
            _window.Advance(_nowMs, _nowMs, (0, _jobs.Count));
            Held.FindAll(job => job.UntilMs <= _nowMs).ForEach(Release);
            _ = Next();
            var open = _jobs.FindAll(job => job.State is DeliveryState.Available or DeliveryState.Archiving);
            Assert.Equal(open.FirstOrDefault()?.Offset ?? _jobs.Count, _window.StartOffset);
            Assert.Equal(_jobs.Count - _window.StartOffset - open.Count, _window.DoneCount);
            Assert.Equal(Held.Count, _window.AcquiredCount);
            Assert.Equal(_jobs.Count(IsAvailable), _window.AvailableCount);
            Assert.Equal(_jobs.Count(job => job.State == DeliveryState.Acknowledged), _acceptedCount);
            Assert.Equal(
                open.Where(job => job.State == DeliveryState.Archiving).Select(job => job.Offset),
                _window.Dead.Waiting.Select(record => record.Offset).Order()
            );
        }

        private void Append()
        {
            _jobs.Add(new(_jobs.Count, _settings.Scan.OrdersByKey ? (uint)random.Next(4) : null, _nowMs + random.Next(2_000)));
            Scan();
        }

        /// <summary>The model knows nothing of this, so it must change no result.</summary>
        private void Shrink()
        {
            var before = (_window.StartOffset, _window.DoneCount, _window.KnownEndOffset);
            _window.Shrink(keptCount: _jobs.Count % 4);
            Assert.Equal(before, (_window.StartOffset, _window.DoneCount, _window.KnownEndOffset));
            Scan();
        }

        private void Scan()
        {
            while (_window.NextOffset < _jobs.Count && _jobs[(int)_window.NextOffset] is var job)
                _window.Admit(
                    new(job.Offset, new(job.Offset, job.Offset + 1, 1, 0), new(0) { KeyHash = job.Key, TtlMs = job.ExpiresAtMs })
                );
        }

        private void Acquire(string member)
        {
            var wanted = random.Next(1, 4);
            var expected = new List<Job>();
            var inherited = Held.FindAll(job => job.IsInherited && job.Holder == member && _nowMs < job.ExpiresAtMs);
            Job? Candidate() =>
                inherited.Count > 0 ? inherited.ElementAtOrDefault(expected.Count)
                : Held.Count < _settings.LocksMax ? Next()
                : null;
            while (expected.Count < wanted && Candidate() is { } job)
            {
                var attempt = job.Attempts + (job.IsInherited ? 0 : 1);
                // The last attempt comes alone.
                if (expected.Count > 0 && Math.Max(attempt, expected[0].Attempts) == _settings.DeliveryLimit)
                    break;
                job.Attempts = attempt;
                job.IsInherited = false;
                job.Holder = member;
                job.UntilMs = _nowMs + _settings.LockMs;
                expected.Add(job);
            }

            var taken = _window.Members.Acquire(member, new(wanted, Bytes: 1_000, CompletesBatch: false))?.Records ?? [];
            Assert.Equal(expected.Select(job => (job.Offset, job.Attempts)), taken.Select(one => (one.Offset, (int)one.DeliveryCount)));
        }

        private void Acknowledge(string member)
        {
            var candidates = random.Next(5) == 0 ? _jobs : Held;
            if (candidates.Count == 0)
                return;
            var job = candidates[random.Next(candidates.Count)];
            var sender = random.Next(4) == 0 ? member : job.Holder ?? member;
            var type = (AcknowledgeType)random.Next((int)AcknowledgeType.Accept, (int)AcknowledgeType.Renew + 1);
            var error = _window.Members.Acknowledge(sender, [new(job.Offset, job.Offset, [(sbyte)type])]);
            Assert.Equal(job.Holder == sender ? ErrorCode.None : ErrorCode.InvalidRecordState, error);
            if (error != ErrorCode.None)
                return;
            job.IsInherited = false;
            if (type == AcknowledgeType.Renew)
            {
                job.UntilMs = _nowMs + _settings.LockMs;
                return;
            }

            Release(job);
            if (type != AcknowledgeType.Release)
                job.State = type == AcknowledgeType.Accept ? DeliveryState.Acknowledged : DeliveryState.Archiving;
        }

        private void ReleaseAll(string member)
        {
            _window.Members.ReleaseAll(member);
            Held.FindAll(job => job.Holder == member).ForEach(Release);
        }

        private void Archive()
        {
            if (_window.Dead.Waiting.FirstOrDefault() is not { } record)
                return;
            _window.CompleteArchiving(record.Offset, record.Reason, hasDeadLetter: true);
            _jobs[(int)record.Offset].State = DeliveryState.Archived;
        }

        /// <summary>The new leader keeps only the locks on ordered keys. It knows no timers, so each begins again.</summary>
        private void FailOver()
        {
            var notes = new QueueNotes();
            foreach (var range in _window.TakeChanges(notes))
                _stored.Merge(range);
            _stored.RemoveBelow(_window.StartOffset);
            _window = new(
                ShareState.None with
                {
                    StartOffset = _window.StartOffset,
                    Ranges = [.. _stored.All],
                    Notes = notes,
                },
                _jobs.Count,
                _settings,
                rules,
                this
            );
            _window.Advance(_nowMs, _nowMs, (0, _jobs.Count));
            Scan();
            foreach (var job in _jobs.Where(job => job.Attempts > 0))
            {
                job.IsInherited = job is { Holder: not null, Key: not null };
                job.UntilMs = _nowMs + _settings.LockMs;
                if (job.IsInherited)
                    continue;
                job.Attempts -= job.Holder is null ? 0 : 1;
                Wait(job, job.Attempts == 0 ? 0 : BackoffMsOf(job));
            }
        }

        private void Release(Job job)
        {
            if (job.IsInherited)
            {
                job.IsInherited = false;
                job.Attempts--;
                Wait(job, 0);
                return;
            }

            Wait(job, BackoffMsOf(job));
            if (job.Attempts == _settings.DeliveryLimit)
                job.State = DeliveryState.Archiving;
        }

        private void Wait(Job job, long waitMs)
        {
            job.Holder = null;
            job.UntilMs = waitMs == 0 ? 0 : _nowMs + waitMs + 1;
        }

        private long BackoffMsOf(Job job) => Math.Min(_settings.BackoffMs << (job.Attempts - 1), _settings.BackoffMaxMs);

        /// <summary>A job is given up when it would be the next one.</summary>
        private Job? Next()
        {
            while (_jobs.Find(IsAvailable) is { } job)
            {
                if (job.Attempts < _settings.DeliveryLimit && _nowMs < job.ExpiresAtMs)
                    return job;
                job.State = DeliveryState.Archiving;
            }

            return null;
        }

        private bool IsAvailable(Job job) =>
            job is { State: DeliveryState.Available, Holder: null }
            && job.UntilMs <= _nowMs
            && (job.Key is null || _jobs.Find(other => other.Key == job.Key && other.State == DeliveryState.Available) == job);
    }

    private sealed record Job(long Offset, uint? Key, long ExpiresAtMs)
    {
        public DeliveryState State { get; set; }

        public int Attempts { get; set; }

        public string? Holder { get; set; }

        public bool IsInherited { get; set; }

        /// <summary>The end of its lock or of its backoff.</summary>
        public long UntilMs { get; set; }
    }

    private sealed class KeysOvertake : QueueRules
    {
        public override bool WaitsForEarlierOfKey => false;
    }

    private sealed class DeliveriesNotStored : QueueRules
    {
        public override bool StoresDeliveries => false;
    }
}
