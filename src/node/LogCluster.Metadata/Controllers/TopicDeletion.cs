using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides DeleteTopics, by name or, since version 6, by id (KIP-516). A topic that the request lists twice is not deleted, because the
/// intent is unclear. That includes a topic listed once by id and once by name.
/// </summary>
internal sealed class TopicDeletion(MetadataImage image, MutationAllowance? allowance)
{
    private readonly DeleteTopicsResponse _response = new();
    private readonly List<string> _names = [];
    private readonly List<Uuid> _ids = [];

    public MetadataDecision<DeleteTopicsResponse> Decide(DeleteTopicsRequest request)
    {
        _names.AddRange(request.TopicNames);
        foreach (var topic in request.Topics)
            Collect(topic);
        var topics = new SortedDictionary<Uuid, TopicImage>();
        foreach (var (id, count) in _ids.CountBy(id => id))
            FindById(id, count, topics);
        var ids = _ids.ToHashSet();
        foreach (var (name, count) in _names.CountBy(name => name, StringComparer.Ordinal))
            FindByName(name, count, ids, topics);
        var records = new List<IMetadataRecord>();
        foreach (var topic in topics.Values)
        {
            var role = image.RoleOf(topic.Name);
            var deletesOwner = role.Owner is { } owner && image.FindTopic(owner.Name) is { } target && topics.ContainsKey(target.Id);
            var refusal = role.Refuses(TopicOperation.Delete, deletesOwner ? Exemption.WithOwner : Exemption.None)
                ?? allowance?.Spend(topic.Partitions.Count);
            AddResult(topic.Name, topic.Id, refusal);
            if (refusal is not null)
                continue;
            records.Add(new RemoveTopicRecord { TopicId = topic.Id });
            if (role.DelayTopic is { } exchange && !topics.ContainsKey(exchange.Id))
                records.Add(new RemoveTopicRecord { TopicId = exchange.Id });
        }

        _response.ThrottleTimeMs = allowance?.ThrottleTimeMs ?? 0;
        _response.Responses = InOrderOf(request);
        return new(_response, records);
    }

    /// <summary>Sorts the results by where the request first names their topics, by name or by id.</summary>
    private List<DeleteTopicsResponse.DeletableTopicResult> InOrderOf(DeleteTopicsRequest request)
    {
        var places = new Dictionary<(string? Name, Uuid Id), int>();
        foreach (var name in request.TopicNames)
            places.TryAdd((name, Uuid.Zero), places.Count);
        foreach (var topic in request.Topics)
            places.TryAdd((topic.Name, topic.Name is null ? topic.TopicId : Uuid.Zero), places.Count);
        return
        [
            .. _response.Responses.OrderBy(result =>
                Math.Min(
                    result.Name is null ? int.MaxValue : places.GetValueOrDefault((result.Name, Uuid.Zero), int.MaxValue),
                    result.Name is not null && result.TopicId.IsZero
                        ? int.MaxValue
                        : places.GetValueOrDefault((null, result.TopicId), int.MaxValue)
                )
            ),
        ];
    }

    private void Collect(DeleteTopicsRequest.DeleteTopicState topic)
    {
        if (topic.Name is null && topic.TopicId.IsZero)
            Reject(null, Uuid.Zero, "Neither topic name nor id were specified.");
        else if (topic.Name is not null && !topic.TopicId.IsZero)
            Reject(topic.Name, topic.TopicId, "You may not specify both topic name and topic id.");
        else if (topic.Name is not null)
            _names.Add(topic.Name);
        else
            _ids.Add(topic.TopicId);
    }

    private void FindById(Uuid id, int count, SortedDictionary<Uuid, TopicImage> topics)
    {
        if (count > 1)
            Reject(null, id, "Duplicate topic id.");
        else if (image.FindTopic(id) is { } topic)
            topics.Add(id, topic);
        else
            AddResult(null, id, new Fault(ErrorCode.UnknownTopicId, "This server does not host this topic ID."));
    }

    private void FindByName(string name, int count, HashSet<Uuid> requestedIds, SortedDictionary<Uuid, TopicImage> topics)
    {
        if (count > 1)
        {
            Reject(name, Uuid.Zero, "Duplicate topic name.");
        }
        else if (image.FindTopic(name) is not { } topic)
        {
            AddResult(name, Uuid.Zero, Fault.UnknownTopic);
        }
        else if (requestedIds.Contains(topic.Id))
        {
            topics.Remove(topic.Id);
            Reject(name, topic.Id, "The provided topic name maps to an ID that was already supplied.");
        }
        else
        {
            topics.Add(topic.Id, topic);
        }
    }

    private void Reject(string? name, Uuid id, string message) => AddResult(name, id, new Fault(ErrorCode.InvalidRequest, message));

    private void AddResult(string? name, Uuid id, Fault? fault) =>
        _response.Responses.Add(
            new()
            {
                Name = name,
                TopicId = id,
                ErrorCode = fault?.Code ?? ErrorCode.None,
                ErrorMessage = fault?.Message,
            }
        );
}
