using System.Collections;
using System.Reflection;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Fuzz.Nodes;

/// <summary>
/// Values from the responses so far, by the name of the field: member ids, topic ids, epochs. Requests that use them concern things that
/// exist. Thread-safe.
/// </summary>
internal sealed class Vocabulary
{
    /// <summary>The number of values for each name. New ones replace the oldest.</summary>
    private const int ValuesMax = 8;

    private readonly Lock _lock = new();
    private readonly Dictionary<(string Name, Type Type), List<object>> _values = [];

    private readonly List<Membership> _members = [];

    private readonly List<TransactionalSender> _senders = [];

    private (int Id, long Epoch)? _broker;

    /// <summary>The broker that registered last. The controller accepts its requests while it has this epoch.</summary>
    public (int Id, long Epoch)? Broker
    {
        get
        {
            lock (_lock)
                return _broker;
        }
        set
        {
            lock (_lock)
                _broker = value;
        }
    }

    public void LearnMember(string groupId, JoinGroupResponse joined)
    {
        if (joined.MemberId.Length == 0)
            return;
        lock (_lock)
        {
            _members.RemoveAll(member => member.MemberId == joined.MemberId);
            if (_members.Count == ValuesMax)
                _members.RemoveAt(0);
            _members.Add(new Membership(groupId, joined.MemberId, joined.GenerationId));
        }
    }

    /// <summary>Prefers the newest member, because the generation of older ones may have ended.</summary>
    public Membership? RecallMember(Random random)
    {
        lock (_lock)
            return _members.Count == 0 ? null : _members[random.Next(2) == 0 ? ^1 : random.Next(_members.Count)];
    }

    public void LearnSender(TransactionalSender sender)
    {
        lock (_lock)
        {
            _senders.RemoveAll(known => known.TransactionalId == sender.TransactionalId);
            if (_senders.Count == ValuesMax)
                _senders.RemoveAt(0);
            _senders.Add(sender);
        }
    }

    public TransactionalSender? RecallSender(Random random)
    {
        lock (_lock)
            return _senders.Count == 0 ? null : _senders[random.Next(_senders.Count)];
    }

    public void Learn(object message)
    {
        foreach (
            var property in message
                .GetType()
                .GetProperties(BindingFlags.Public | BindingFlags.Instance)
                .Where(property => property.GetIndexParameters().Length == 0)
        )
            Learn(property.Name, property.GetValue(message));
    }

    private void Learn(string name, object? value)
    {
        switch (value)
        {
            case string or Uuid or int or long or short:
                Remember(name, value);
                break;
            case IList list:
                foreach (var element in list.Cast<object>().Take(ValuesMax))
                    Learn(name, element);
                break;
            case not null when value.GetType().Assembly == typeof(IMessage).Assembly && value.GetType().IsClass:
                Learn(value);
                break;
        }
    }

    private void Remember(string name, object value)
    {
        lock (_lock)
        {
            var key = (name, value.GetType());
            if (!_values.TryGetValue(key, out var known))
                _values[key] = known = [];
            if (known.Contains(value))
                return;
            if (known.Count == ValuesMax)
                known.RemoveAt(0);
            known.Add(value);
        }
    }

    public bool TryRecall<T>(Random random, string name, out T value)
        where T : notnull
    {
        lock (_lock)
        {
            var found = _values.TryGetValue((name, typeof(T)), out var known);
            value = found ? (T)known![random.Next(known.Count)] : default!;
            return found;
        }
    }
}

/// <summary>A group member. The coordinator accepts its requests only with all of these values.</summary>
internal sealed record Membership(string GroupId, string MemberId, int GenerationId);
