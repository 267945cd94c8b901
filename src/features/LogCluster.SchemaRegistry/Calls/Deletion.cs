using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Rules;
using LogCluster.SchemaRegistry.State;
using LogCluster.StateMachines;

namespace LogCluster.SchemaRegistry.Calls;

/// <summary>
/// Deletes subjects and versions in two steps. A soft-deleted schema can still be found by id. A permanent delete retires the id.
/// </summary>
internal sealed class Deletion(CallContext call, string given)
{
    private readonly string _subject = call.Subject(given, AclOperation.Delete);
    private readonly bool _isPermanent = call.Flag("permanent");

    public JsonNode OfSubject()
    {
        var (all, live) = (call.VersionsOf(_subject, withDeleted: true), call.State.VersionsOf(_subject));
        if (_isPermanent && live is not [])
            throw new RejectedCallException(
                RegistryError.SubjectNotSoftDeleted,
                $"Subject '{_subject}' was not deleted first before being permanently deleted"
            );
        if (!_isPermanent && live is [])
            throw new RejectedCallException(
                RegistryError.SubjectSoftDeleted,
                $"Subject '{_subject}' was soft deleted. Set permanent=true to delete permanently"
            );
        Delete(
            $"subject/{_subject}",
            call.State.ReferrersOf(_subject, version: null).Where(one => one.Subject != _subject),
            all,
            RegistryRecords.SoftDeleteUpTo(all[^1])
        );
        return new JsonArray([.. (_isPermanent ? all : live).Select(version => (JsonNode)version.Version)]);
    }

    public JsonNode OfVersion(string number)
    {
        var version = call.VersionOf(_subject, number, withDeleted: _isPermanent || number is not ("latest" or "-1"));
        var name = $"Subject '{_subject}' Version {version.Version}";
        if (_isPermanent && !version.IsDeleted)
            throw new RejectedCallException(
                RegistryError.VersionNotSoftDeleted,
                $"{name} was not deleted first before being permanently deleted"
            );
        if (!_isPermanent && version.IsDeleted)
            throw new RejectedCallException(
                RegistryError.VersionSoftDeleted,
                $"{name} was soft deleted. Set permanent=true to delete permanently"
            );
        Delete(
            $"version {version.Version} of subject/{_subject}",
            call.State.ReferrersOf(_subject, version.Version),
            [version],
            RegistryRecords.SoftDelete(version)
        );
        return version.Version;
    }

    private void Delete(string name, IEnumerable<SubjectVersion> referrers, List<SubjectVersion> versions, StateRecord soft)
    {
        call.RequireWritable(_subject);
        // The records of a softly deleted referrer must stay readable.
        if (referrers.FirstOrDefault(one => _isPermanent || !one.IsDeleted) is { } referrer)
            throw new RejectedCallException(
                RegistryError.ReferenceExists,
                $"One or more references exist to {name}"
                    + (call.Sees(referrer.Subject) ? $", such as from version {referrer.Version} of {referrer.Subject}." : ".")
            );
        // A permanent deletion removes only soft-deleted versions, and the batch that removes them retires their ids.
        Invariant.Check(!_isPermanent || versions.TrueForAll(version => version.IsDeleted));
        Invariant.Check(versions.TrueForAll(version => version.Subject == _subject && version.Keys.Length > 0));
        if (_isPermanent)
            call.Write(
                $"permanently deleted {name}",
                versions.SelectMany(one => RegistryRecords.Tombstones(one.Keys).Prepend(RegistryRecords.Retire(one.Schema)))
            );
        else
            call.Write($"deleted {name}", [soft]);
        // As in Confluent's registry, the settings last until the last version is deleted permanently.
        if (!_isPermanent || versions.Count < call.State.Subjects[_subject].Count)
            return;
        foreach (var type in (string[])[RegistryRecords.Config, RegistryRecords.Mode])
            call.Records.AddRange(RegistryRecords.Tombstones(call.State.Settings.GetValueOrDefault((type, _subject))?.Keys));
    }
}
