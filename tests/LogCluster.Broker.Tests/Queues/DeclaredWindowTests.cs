using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.QueueService.Messages;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Queues;

/// <summary>
/// Compares the <see cref="DeliveryWindow"/> of a declared queue with a model. The model searches a plain list for every decision. The
/// queue has consumers and a member, and draws its priorities, TTL, delivery limit and length from the seed.
/// </summary>
[Trait("Category", "Slow")]
public sealed class DeclaredWindowTests
{
    [Fact]
    public void Consumers_and_members_get_what_the_model_gives_them_across_fail_overs() =>
        Seeds.Pass(random => new Comparison(random, QueueRules.Default).Run());

    /// <summary>The model has no read-ahead limit, so the window keeps its real size.</summary>
    [Fact]
    public void A_cursor_selects_what_the_model_gives_it_across_failovers() =>
        Seeds.Pass(random => Knob.With((_, _, real) => real, new Comparison(random, QueueRules.Default) { Selects = true }.Run));

    [Fact]
    public void The_model_notices_a_delivery_beyond_the_stored_mark() =>
        Seeds.Catch(random => new Comparison(random, new InjectedQueueBugs.IgnoresMarks()).Run());

    [Fact]
    public void The_model_notices_an_attempt_too_few() =>
        Seeds.Catch(random => new Comparison(random, new InjectedQueueBugs.OneAttemptLess()).Run());

    private sealed class Comparison(Random random, QueueRules rules) : IQueueObserver
    {
        private const string Member = "member";

        private readonly QueueSettings _settings = QueueSettings.Of(
            new(MessageFormat.Published)
            {
                PriorityMax = random.Next(2) * 3,
                TtlMs = random.Next(3) == 0 ? 300 : null,
                DeliveryLimit = random.Next(2) == 0 ? 2 : null,
                Length = random.Next(3) == 0 ? new(random.Next(1, 20), random.Next(10, 100), DropsHead: true) : null,
                RoutesDeadLetters = true,
            }
        );
        private readonly List<Message> _log = [];
        private readonly StateRanges _ranges = new();
        private ShareState _stored = ShareState.None with { StartOffset = 0 };
        private ConsumerHolder[] _holders = [];
        private DeliveryWindow _window = null!;
        private QueueCursor? _cursor;
        private long _nowMs;

        /// <summary>The settlements since the last write, which their channels would repeat.</summary>
        private readonly List<(int Holder, long Offset, Settlement Outcome)> _unstored = [];

        private IEnumerable<Message> Ready => _log.Where(message => message is { IsOpen: true, Holder: null, Death: null });

        /// <summary>Whether most deliveries go to a selector that wants two thirds of the messages.</summary>
        public bool Selects { get; init; }

        public void Run()
        {
            Load([.. new long[_settings.Scan.PriorityMax + 1]]);
            for (var step = 0; step < 500; step++)
            {
                Action act = random.Next(100) switch
                {
                    < 28 => Append,
                    < 49 when Selects => Select,
                    < 52 => Deliver,
                    < 74 => Settle,
                    < 78 => WorkAsMember,
                    < 84 => () => _nowMs += random.Next(100),
                    < 90 => ShipDeadLetter,
                    < 92 => Store,
                    < 95 => Rest,
                    < 96 => Purge,
                    _ => FailOver,
                };
                act();
                AdvanceAndCompare();
            }
        }

        public void OnAccepted(int count) { }

        public void OnDead(DeathReason reason, bool hasDeadLetter) => Assert.True(hasDeadLetter);

        public void OnLost(LossReason reason, long count) => Assert.Fail($"{count} records are lost by {reason}");

        private void Load(List<long> marks)
        {
            _holders = [new(), new()];
            _cursor = null;
            _window = new(_stored with { Ranges = [.. _ranges.All] }, _log.Count, _settings, rules, this)
            {
                Marks = new(marks.Select(mark => Math.Min(mark, _log.Count))),
            };
            Survey();
        }

        /// <summary>Does what the driver does in each turn, and reads no further than it must.</summary>
        private void AdvanceAndCompare()
        {
            Survey();
            _window.Advance(_nowMs, _nowMs, (0, _log.Count));
            do
            {
                while (_window.AdvanceHead() is null && _window.NextOffset < _log.Count)
                    _window.Admit(new(_window.NextOffset, SourceBatch.None, _log[(int)_window.NextOffset].Facts));
                Survey();
            } while (_window.DropSurplus());

            while (Next() is { } head && (Ready.Count() > _settings.Length?.CountMax || ReadyBytes() > _settings.Length?.BytesMax))
                head.Death = DeathReason.Overflow;
            Assert.Equal(Next()?.Offset, _window.AdvanceHead()?.Offset);
            Assert.Equal(Ready.Count(), _window.ReadyCount);
            Assert.Equal(_log.Find(message => message.IsOpen)?.Offset ?? _log.Count, _window.StartOffset);
            Assert.Equal(_log.Count(message => !message.IsOpen) - _window.StartOffset, _window.DoneCount);
            Assert.Equal(
                _log.Where(message => message is { IsOpen: true, Death: not null }).Select(message => (message.Offset, message.Death)),
                _window.Dead.Waiting.Select(record => (record.Offset, (DeathReason?)record.Reason)).Order()
            );
            for (var i = 0; i < _holders.Length; i++)
                Assert.Equal(HeldBy(i), _holders[i].Unacknowledged.Order());
            if (_settings.Length is { } limit)
                Assert.Equal((limit.CountMax - Ready.Count(), limit.BytesMax - ReadyBytes()), _window.Room);
        }

        private void Survey()
        {
            while (_window.NextSurvey(_log.Count, counts: true) is { } survey)
                survey.Add(survey.EndOffset, _log[(int)survey.EndOffset].Facts);
        }

        private void Append() =>
            _log.Add(
                new(
                    _log.Count,
                    new(_nowMs)
                    {
                        TtlMs = random.Next(5) == 0 ? random.Next(200) : long.MaxValue,
                        BodyBytes = random.Next(10),
                        Priority = (byte)random.Next(_settings.Scan.PriorityMax + 1),
                    }
                )
            );

        private void Deliver()
        {
            if (_window.AdvanceHead() is { } record)
                Deliver(record);
        }

        private void Select()
        {
            _cursor ??= _window.Cursors.Open(selects: true);
            while (_window.Cursors.FirstRequeued is { } offset && _window.Cursors.TakeRequeued(offset))
                Show(offset);
            while (_window.Cursors.NextPendingFrom(_cursor.Position) is var offset && offset < _log.Count)
            {
                _cursor.AdvanceTo(offset + 1);
                Show(offset);
            }

            var expected = Next(message => message.Offset % 3 > 0);
            Assert.Equal(expected?.Offset, _cursor.Matches.FirstOrDefault()?.Offset);
            _cursor.DiscardStaleMatches();
            Assert.Equal(expected?.Offset, _cursor.FirstMatch?.Offset);
            if (expected is not null)
                Deliver(_cursor.Select());

            void Show(long offset)
            {
                if (offset % 3 > 0 && offset < _cursor.Position)
                    _cursor.Add(new(offset, SourceBatch.None, _log[(int)offset].Facts));
            }
        }

        private void Deliver(OpenRecord record)
        {
            if (!_window.Consumers.TryReserve(record))
            {
                Store();
                Assert.True(_window.Consumers.TryReserve(record));
            }

            var message = _log[(int)record.Offset];
            var isFlagged = _window.Consumers.IsRedelivery(record);
            Assert.True(isFlagged ? message.WasDelivered || message.MayBeFlagged : !message.WasDelivered);
            (message.Holder, message.WasDelivered) = (random.Next(_holders.Length), true);
            _window.Consumers.Deliver(record, _holders[message.Holder.Value]);
        }

        private void Settle()
        {
            var holder = random.Next(_holders.Length);
            var held = HeldBy(holder);
            // A late verdict names any message that was delivered.
            var offsets = random.Next(6) == 0 ? [.. _log.Where(message => message.WasDelivered).Select(message => message.Offset)] : held;
            if (offsets.Count == 0)
                return;
            var message = _log[(int)offsets[random.Next(offsets.Count)]];
            var outcome = (Settlement)random.Next((int)Settlement.Requeued + 1);
            _window.Consumers.Settle(_holders[holder], [(message.Offset, outcome)]);
            if (message is not { IsOpen: true, Death: null } || (outcome == Settlement.Requeued && message.Holder != holder))
                return;
            _unstored.Add((holder, message.Offset, outcome));
            End(message, outcome);
            // A lost requeue would change the count, which the model cannot know.
            if (outcome == Settlement.Requeued)
                Store();
        }

        private void WorkAsMember()
        {
            var expected = Next();
            var taken = _window.Members.Acquire(Member, new(Records: 1, Bytes: 1, CompletesBatch: false));
            Assert.Equal(expected?.Offset, taken?.Records.Single().Offset);
            if (expected is null)
                return;
            var rejects = random.Next(2) == 0;
            var type = rejects ? AcknowledgeType.Reject : AcknowledgeType.Accept;
            Assert.Equal(default, _window.Members.Acknowledge(Member, [new(expected.Offset, expected.Offset, [(sbyte)type])]));
            End(expected, rejects ? Settlement.Rejected : Settlement.Accepted);
            Store();
        }

        private void End(Message message, Settlement outcome)
        {
            message.Holder = null;
            message.ReturnCount += outcome == Settlement.Requeued ? 1 : 0;
            message.IsOpen = outcome != Settlement.Accepted;
            message.Death =
                outcome == Settlement.Rejected ? DeathReason.Rejected
                : message.IsOpen && message.ReturnCount >= _settings.DeliveryLimit ? DeathReason.DeliveryLimit
                : null;
        }

        private void ShipDeadLetter()
        {
            if (_window.Dead.Take() is not { } record)
                return;
            _window.CompleteArchiving(record.Offset, record.Reason, hasDeadLetter: true);
            _log[(int)record.Offset].IsOpen = false;
            Store();
        }

        /// <summary>The model knows nothing of this, so it must change no result.</summary>
        private void Rest()
        {
            _window.Consumers.Rest();
            _window.Shrink(keptCount: _log.Count % 4);
        }

        private void Purge()
        {
            _window.Purge();
            Ready.ToList().ForEach(message => message.IsOpen = false);
            Store();
        }

        private void Store()
        {
            var notes = new QueueNotes();
            foreach (var range in _window.TakeChanges(notes))
                _ranges.Merge(range);
            _ranges.RemoveBelow(_window.StartOffset);
            _stored = _stored with { StartOffset = _window.StartOffset, Notes = notes };
            _window.Marks!.EndWrite();
            _unstored.Clear();
        }

        /// <summary>
        /// One channel comes back with its messages and its unstored settlements. The other may be gone, with what it held.
        /// </summary>
        private void FailOver()
        {
            var exact = random.Next(2) == 0 ? _window.Consumers.ExactMarks() : null;
            var marks = _stored.Notes?.DeliveryMarks ?? [.. new long[_settings.Scan.PriorityMax + 1]];
            var survivorCount = random.Next(1, 3);
            Load(marks);
            if (exact is not null)
                _window.Marks!.Narrow(exact);
            for (var holder = 0; holder < survivorCount; holder++)
                HeldBy(holder).ForEach(offset => _window.Consumers.Claim(offset, _holders[holder]));
            foreach (var (holder, offset, outcome) in _unstored)
                _window.Consumers.Settle(_holders[holder], [(offset, outcome)]);
            foreach (var message in _log)
            {
                message.Holder = message.Holder < survivorCount ? message.Holder : null;
                // Only a rejection is stored. The new leader finds the other deaths again, if they still hold.
                message.Death = message.Death == DeathReason.Rejected ? message.Death : null;
                message.MayBeFlagged |= message.Offset < (exact ?? marks)[message.Facts.Priority];
            }
        }

        private List<long> HeldBy(int holder) => [.. _log.Where(message => message.Holder == holder).Select(message => message.Offset)];

        private long ReadyBytes() => Ready.Sum(message => message.Facts.BodyBytes);

        /// <summary>A message is given up when it would be the next one.</summary>
        private Message? Next(Func<Message, bool>? matches = null)
        {
            while (Ready.Where(matches ?? (_ => true)).MinBy(message => (-message.Facts.Priority, message.Offset)) is { } head)
            {
                if (head.ReturnCount >= _settings.DeliveryLimit)
                    head.Death = DeathReason.DeliveryLimit;
                else if (_nowMs - head.Facts.TimestampMs >= Math.Min(head.Facts.TtlMs, _settings.TtlMs))
                    head.Death = DeathReason.Expired;
                else
                    return head;
            }

            return null;
        }
    }

    private sealed record Message(long Offset, MessageFacts Facts)
    {
        public bool IsOpen { get; set; } = true;

        public int? Holder { get; set; }

        public DeathReason? Death { get; set; }

        public int ReturnCount { get; set; }

        public bool WasDelivered { get; set; }

        /// <summary>It lay below the mark that a new leader began with.</summary>
        public bool MayBeFlagged { get; set; }
    }
}
