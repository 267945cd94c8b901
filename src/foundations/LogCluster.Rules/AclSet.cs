using System.Net;
using System.Runtime.InteropServices;
using LogCluster.Core.Security;

namespace LogCluster.Rules;

/// <summary>
/// A set of ACLs, indexed by caller and resource. A lookup visits only the rules that match both, and allocates only if a rule uses a CIDR
/// range. Immutable.
/// </summary>
public sealed class AclSet
{
    private static readonly Principal Everybody = Principal.User(Acl.Wildcard);

    private readonly Dictionary<Subject, Patterns> _bySubject = [];
    private readonly Dictionary<ResourceType, Patterns> _byType = [];
    private readonly Dictionary<string, IPNetwork> _networks = new(StringComparer.Ordinal);

    public AclSet(IEnumerable<Acl> acls)
    {
        Add(acls);
        if (Of(ResourceType.Topic).Where(AmqpAclNames.Includes).ToList() is not [_, ..] ofAmqp)
            return;
        Amqp = new([]);
        Amqp.Add(ofAmqp);
    }

    /// <summary>The subset of ACLs that use <see cref="AmqpAclNames"/>; null if there are none.</summary>
    public AclSet? Amqp { get; }

    private void Add(IEnumerable<Acl> acls)
    {
        foreach (var acl in acls)
        {
            (CollectionsMarshal.GetValueRefOrAddDefault(_byType, acl.Type, out _) ??= new()).Add(acl);
            if (NetworkOf(acl.Host) is { } network)
                _networks[acl.Host] = network;
            if (Principal.TryParse(acl.Principal) is { } principal)
                (
                    CollectionsMarshal.GetValueRefOrAddDefault(_bySubject, new(principal, Canonical(acl.Host), acl.Type), out _) ??= new()
                ).Add(acl);
        }
    }

    /// <summary>Finds the ACL that decides an operation, preferring deny over allow. Returns null if no ACL applies.</summary>
    public Acl? Find(Caller caller, AclOperation operation, Resource resource)
    {
        Acl? found = null;
        for (var form = 0; form < Subject.Forms; form++)
        {
            if (_bySubject.TryGetValue(Subject.Of(caller, resource.Type, form), out var patterns))
                found = patterns.Find(resource.Name, operation, found);
        }
        if (_networks.Count == 0)
            return found;
        foreach (var patterns in OfNetworks(caller, resource.Type))
            found = patterns.Find(resource.Name, operation, found);

        return found;
    }

    /// <summary>Whether any rule covers the resource, for any caller and operation.</summary>
    public bool Covers(Resource resource) =>
        _byType.TryGetValue(resource.Type, out var patterns) && patterns.Find(resource.Name, AclOperation.Any, null) is not null;

    public IEnumerable<Acl> Of(ResourceType type) => _byType.GetValueOrDefault(type)?.All ?? [];

    /// <summary>All rules for this caller on resources of a type.</summary>
    public IEnumerable<Acl> Of(Caller caller, ResourceType type) =>
        Enumerable
            .Range(0, Subject.Forms)
            .SelectMany(form => _bySubject.GetValueOrDefault(Subject.Of(caller, type, form))?.All ?? [])
            .Concat(OfNetworks(caller, type).SelectMany(patterns => patterns.All));

    /// <summary>Parses an ACL host in CIDR notation, such as <c>10.0.0.0/8</c> (Kafka 4.4). Returns null for other text.</summary>
    public static IPNetwork? NetworkOf(string host) => IPNetwork.TryParse(host, out var network) ? network : null;

    private IEnumerable<Patterns> OfNetworks(Caller caller, ResourceType type)
    {
        if (!IPAddress.TryParse(caller.Host, out var address))
            return [];
        return _networks
            .Where(network => network.Value.Contains(address))
            .SelectMany(network => new Subject[] { new(caller.Principal, network.Key, type), new(Everybody, network.Key, type) })
            .Select(_bySubject.GetValueOrDefault)
            .OfType<Patterns>();
    }

    /// <summary>
    /// Normalizes the spelling of an IP address. Java writes <c>::1</c> as <c>0:0:0:0:0:0:0:1</c>, and so do the ACLs of a cluster that
    /// came from Kafka.
    /// </summary>
    private static string Canonical(string host) =>
        host.Contains(':') && IPAddress.TryParse(host, out var address) ? address.ToString() : host;

    private readonly record struct Subject(Principal Principal, string Host, ResourceType Type)
    {
        /// <summary>
        /// The number of ways in which an ACL can match a caller: exact or wildcard principal, with exact or wildcard host.
        /// </summary>
        public const int Forms = 4;

        public static Subject Of(Caller caller, ResourceType type, int form) =>
            new(form < 2 ? caller.Principal : Everybody, form % 2 == 0 ? caller.Host : Acl.Wildcard, type);
    }

    private sealed class Patterns
    {
        private readonly Dictionary<string, List<Acl>> _literal = new(StringComparer.Ordinal);
        private readonly Dictionary<string, List<Acl>> _prefixed = new(StringComparer.Ordinal);
        private readonly List<int> _prefixLengths = [];

        public IEnumerable<Acl> All => _literal.Values.Concat(_prefixed.Values).SelectMany(rules => rules);

        public void Add(Acl acl)
        {
            var isPrefix = acl.Pattern == PatternType.Prefixed;
            (CollectionsMarshal.GetValueRefOrAddDefault(isPrefix ? _prefixed : _literal, acl.Name, out _) ??= []).Add(acl);
            if (isPrefix && !_prefixLengths.Contains(acl.Name.Length))
                _prefixLengths.Add(acl.Name.Length);
        }

        /// <summary>Returns the ACL that decides an operation on the named resource; null if none applies.</summary>
        /// <param name="found">The strongest rule so far.</param>
        public Acl? Find(string name, AclOperation operation, Acl? found)
        {
            if (_literal.TryGetValue(name, out var rules))
                found = Strongest(rules, operation, found);
            var prefixes = _prefixed.GetAlternateLookup<ReadOnlySpan<char>>();
            foreach (var length in _prefixLengths)
            {
                if (length > name.Length || !prefixes.TryGetValue(name.AsSpan(0, length), out rules))
                    continue;
                var rule = Strongest(rules, operation, found);
                if (
                    operation == AclOperation.Any
                    || rule?.Permission != PermissionType.Allow
                    || !AmqpAclNames.IsIncidentalPrefix(name, length)
                )
                    found = rule;
            }

            return _literal.TryGetValue(Acl.Wildcard, out rules) ? Strongest(rules, operation, found) : found;
        }

        private static Acl? Strongest(List<Acl> rules, AclOperation operation, Acl? found)
        {
            if (operation == AclOperation.Any)
                return rules[0];
            foreach (var rule in rules)
            {
                if (
                    rule.Covers(operation)
                    && (found is null || (found.Permission == PermissionType.Allow && rule.Permission != PermissionType.Allow))
                )
                    found = rule;
            }

            return found;
        }
    }
}
